package synccmd

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

const (
	// publicIdentity and ageKey are keys of a Source's Secret.
	publicIdentity = delivery.SecretIdentity + ".pub"
	ageKey         = "sops" + delivery.SecretAgeSuffix
)

// loginOptions are the flags that fill a Source's Secret.
type loginOptions struct {
	username string
	yes      bool
	// files has the values of the flags that name a file, by the key that it is for.
	files map[string]*string
}

func loginFlags(c *cobra.Command) *loginOptions {
	f, o := c.Flags(), &loginOptions{}
	f.StringVar(&o.username, "username", "", "The user at the Git server or the registry")
	o.files = map[string]*string{
		delivery.SecretPassword:   f.String("password-file", "", "A file with the password or access token; - is standard input"),
		delivery.SecretCA:         f.String("ca-file", "", "A file with the CA of the server's certificate"),
		delivery.SecretIdentity:   f.String("ssh-key", "", "A file with a private SSH key (default: a new deploy key)"),
		delivery.SecretKnownHosts: f.String("known-hosts", "", "A file with the SSH server's host key (default: ask the server)"),
		ageKey:                    f.String("age-key", "", "A file with the age keys for files that SOPS has encrypted"),
	}
	f.String("secret", "", "A Secret in the source's namespace that has all of these, with the keys that Flux uses")
	f.BoolVarP(&o.yes, "yes", "y", false, "Trust the host key that the SSH server shows")
	cli.Group(f, "Logins", "username", "password-file", "ca-file", "ssh-key", "known-hosts", "age-key", "secret", "yes")
	return o
}

// read returns what is to be added to a Secret that has had so much. deployKey is the public half of a key that it made.
func (o *loginOptions) read(c *cobra.Command, spec delivery.Spec, had map[string][]byte) (data map[string][]byte, deployKey string, _ error) {
	data = map[string][]byte{}
	for key, path := range o.files {
		if *path == "" {
			continue
		}
		text, err := cli.ReadText(*path, c.InOrStdin())
		if err != nil {
			return nil, "", err
		}
		if strings.TrimSpace(text) == "" {
			return nil, "", fmt.Errorf("%s is empty", *path)
		}
		data[key] = []byte(text)
	}
	if keys, ok := data[ageKey]; ok {
		if _, err := age.ParseIdentities(strings.NewReader(string(keys))); err != nil {
			return nil, "", errors.New("--age-key: the file must have secret keys, as age-keygen writes them")
		}
	}
	has := func(key string) bool { return data[key] != nil || had[key] != nil }
	if o.username != "" {
		if data[delivery.SecretUsername] = []byte(o.username); !has(delivery.SecretPassword) {
			return nil, "", errors.New("--username needs --password-file")
		}
	}
	if data[delivery.SecretIdentity] != nil && had[publicIdentity] != nil {
		data[publicIdentity] = []byte{} // it is of the key before
	}
	if c.Flags().Changed("secret") {
		return data, "", nil
	}
	request := fetch.Request{Origin: spec.Origin, Secret: map[string][]byte{}}
	maps.Copy(request.Secret, had)
	maps.Copy(request.Secret, data)
	err := fetch.Check(request)
	if errors.Is(err, fetch.ErrUnknownHost) && data[delivery.SecretKnownHosts] == nil {
		var known []byte
		known, err = o.scan(c, spec.Git.URL)
		data[delivery.SecretKnownHosts] = bytes.TrimLeft(slices.Concat(had[delivery.SecretKnownHosts], []byte("\n"), known), "\n")
	}
	switch {
	case err != nil:
		return nil, "", err
	case spec.Git == nil:
	case strings.HasPrefix(spec.Git.URL, "http://") && data[delivery.SecretPassword] != nil:
		say(c, "Warning: by http://, the password travels unencrypted.")
	case !strings.HasPrefix(spec.Git.URL, "http") && !has(delivery.SecretIdentity):
		if data[delivery.SecretIdentity], data[publicIdentity], err = fetch.NewIdentity(); err != nil {
			return nil, "", err
		}
		deployKey = strings.TrimSpace(string(data[publicIdentity]))
	}
	return data, deployKey, nil
}

// scan returns the server's line for known_hosts, if the user trusts it.
func (o *loginOptions) scan(c *cobra.Command, url string) ([]byte, error) {
	known, fingerprints, err := fetch.ScanHost(c.Context(), url)
	if err != nil {
		return nil, fmt.Errorf("%w; --known-hosts names the host key without asking the server", err)
	}
	say(c, "The server's host key is %s.", strings.Join(fingerprints, ", "))
	return known, cli.Confirm(c, o.yes, "Is that the right one?")
}
