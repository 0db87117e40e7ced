package ingress

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tg123/go-htpasswd"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	corev1 "k8s.io/api/core/v1"
)

// The last of the library's, which takes any text for a password in plain, is left out.
var hashes = []htpasswd.PasswdParser{
	htpasswd.AcceptMd5, htpasswd.AcceptSha, htpasswd.AcceptBcrypt, htpasswd.AcceptSsha, htpasswd.AcceptCryptSha,
}

// usersOf reads the users of a Secret: one in each key, or else an htpasswd file in the key "auth". The text of an error
// follows the Secret's name. It has nothing of the values, since more people can read events than Secrets.
func usersOf(s *corev1.Secret, keyed bool) (*htpasswd.File, error) {
	cure := fmt.Sprintf("make it with `htpasswd -c auth NAME` and `kubectl create secret generic %s --from-file=auth`", s.Name)
	keys := slices.Sorted(maps.Keys(s.Data))
	var users []string
	var err error
	switch file, has := s.Data["auth"]; {
	case keyed:
		users, err = usersInKeys(keys, s.Data)
	case !has && len(keys) > 0:
		err = fmt.Errorf("has no key auth, but %.60s: %s", strings.Join(keys, ", "), cure)
	default:
		users, err = usersInFile(file)
	}
	if err != nil {
		return nil, err
	}
	if len(users) == 0 {
		return nil, errors.New("has no users: " + cure)
	}
	file, err := htpasswd.NewFromReader(strings.NewReader(strings.Join(users, "\n")), hashes, nil) // each was judged
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	return file, nil
}

// usersInKeys returns USER:HASH for each key.
func usersInKeys(keys []string, data map[string][]byte) (users []string, err error) {
	for _, user := range keys {
		hash := strings.TrimSpace(string(data[user]))
		if why := notHash(hash); why != "" {
			return nil, fmt.Errorf("has, in its key %s, %s", user, why)
		}
		users = append(users, user+":"+hash)
	}
	return users, nil
}

// usersInFile returns USER:HASH for each user of a file as nginx reads it, with comments and a third field, and as
// editors save it.
func usersInFile(file []byte) (users []string, err error) {
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(file))
	if err != nil {
		return nil, fmt.Errorf("has no text in its key auth: %w", err)
	}
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		user, rest, found := strings.Cut(line, ":")
		if !found {
			return nil, fmt.Errorf("has, in line %d of its key auth, no USER:HASH", i+1)
		}
		hash, _, _ := strings.Cut(rest, ":")
		hash = strings.TrimSpace(hash)
		if why := notHash(hash); why != "" {
			return nil, fmt.Errorf("has, in line %d of its key auth, %s", i+1, why)
		}
		users = append(users, user+":"+hash)
	}
	return users, nil
}

// notHash says what a text is instead of a password's hash; "": it is one.
func notHash(text string) string {
	if strings.HasPrefix(text, "$$") {
		return "a hash whose dollar signs are doubled, as for Docker Compose: write single ones"
	}
	for _, parse := range hashes {
		switch matcher, err := parse(text); {
		case err != nil: // whose text has the hash
			return "a damaged hash: make it again with `htpasswd`"
		case matcher != nil:
			return ""
		}
	}
	return "a password that is not hashed by `htpasswd` (bcrypt, MD5, SHA)"
}
