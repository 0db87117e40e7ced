package render

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/document"
	"github.com/rundigitalplatform/rookery/apps/delivery/sops"
)

func identities(secret map[string][]byte) (all []age.Identity, _ error) {
	for _, key := range slices.Sorted(maps.Keys(secret)) {
		if !strings.HasSuffix(key, delivery.SecretAgeSuffix) {
			continue
		}
		some, err := age.ParseIdentities(bytes.NewReader(document.Text(secret[key])))
		if err != nil { // its text may quote the key
			return nil, fmt.Errorf("%s of the Source's Secret is not an age identity: it needs the line AGE-SECRET-KEY-… "+
				"that age-keygen writes", key)
		}
		all = append(all, some...)
	}
	return all, nil
}

// input is a file to render.
type input struct {
	name    string
	content []byte
	// encrypted is true if it is stored so, and locked if content still is, which only Options.AnySite allows.
	encrypted, locked bool
	inline            bool // it is a part of a kustomization
}

// load reads a file and decrypts it.
func (u *unit) load(name string) (input, error) {
	content, err := u.read(name)
	if err != nil {
		return input{}, err
	}
	return u.decrypt(name, content)
}

func (r *renderer) decrypt(name string, content []byte) (input, error) {
	in := input{name: name, content: content, encrypted: sops.Encrypted(content)}
	if !in.encrypted {
		return in, nil
	}
	file, err := sops.Decrypt(name, content, r.identities)
	switch in.locked = errors.Is(err, sops.ErrNoKey); {
	case in.locked && r.AnySite:
		return in, nil
	case in.locked:
		return in, fmt.Errorf("%s: %w. Put the key into the Source's Secret, under a name that ends in %s "+
			"(`rookery sync set --age-key`)", name, err, delivery.SecretAgeSuffix)
	case err != nil:
		return in, fmt.Errorf("%s: %w", name, err)
	}
	for _, value := range file.Secrets {
		r.secrets.add(value)
	}
	in.content = file.Content
	return in, nil
}

// secrets are decrypted values, in the forms in which libraries quote them.
type secrets map[string]bool

func (o Options) secretValues() secrets {
	s := secrets{}
	for _, name := range o.SecretVariables {
		s.add(o.Variables[name])
	}
	return s
}

// minSecret is the length below which a value would match words of the message itself.
const minSecret = 4

func (s secrets) add(value string) {
	forms := []string{value, base64.StdEncoding.EncodeToString([]byte(value))}
	for line := range strings.Lines(value) { // a file that was encrypted whole
		_, assigned, _ := strings.Cut(strings.Replace(line, ": ", "=", 1), "=")
		forms = append(forms, strings.TrimSpace(line), strings.Trim(assigned, "\"' \r\n"))
	}
	for _, form := range forms {
		if len(form) >= minSecret && !strings.EqualFold(form, "true") && !strings.EqualFold(form, "false") {
			quoted := strconv.Quote(form)
			s[form], s[quoted[1:len(quoted)-1]], s[strings.ReplaceAll(form, "'", "''")] = true, true, true
		}
	}
}

func (s secrets) remove(values []string) {
	for _, value := range values {
		delete(s, value)
	}
}

// names are no secrets, also if an encrypted file has them too, as a database's user: messages need them.
func (u *unit) names() (names []string) {
	for file := range u.used {
		names = append(names, strings.Split(file, "/")...)
	}
	for _, o := range u.objects {
		names = append(names, o.GetAPIVersion(), o.GetKind(), o.GetNamespace(), o.GetName())
	}
	for _, r := range u.releases {
		names = append(names, r.Namespace, r.Name)
	}
	if u.project != nil {
		names = append(append(names, u.project.Name), u.project.ServiceNames()...)
	}
	return names
}

// within tells whether a text has any of them.
func (s secrets) within(text string) bool {
	for value := range s {
		if strings.Contains(text, value) {
			return true
		}
	}
	return false
}

func (s secrets) conceal(message string) string {
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, value := range slices.SortedFunc(maps.Keys(s), longestFirst) {
		message = strings.ReplaceAll(message, value, "***")
	}
	return message
}
