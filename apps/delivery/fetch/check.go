package fetch

import (
	"errors"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// ErrUnknownHost is wrapped by the error for an SSH server whose host key the Secret lacks.
var ErrUnknownHost = errors.New("is not known")

// Check reports what is wrong with the CA, the SSH key and the host keys of a Request, as far as it has them and its
// origin needs them. It connects to nothing.
func Check(r Request) error {
	if _, err := new(dialer).httpClient(r.Secret[delivery.SecretCA]); err != nil || r.Origin.Git == nil {
		return err
	}
	g, err := newRepository(r)
	if err != nil || strings.HasPrefix(r.Origin.Git.URL, "http") {
		return err
	}
	if len(r.Secret[delivery.SecretIdentity]) > 0 {
		if _, err := g.identity(); err != nil {
			return err
		}
	}
	_, err = hostKeysOf(r.Secret[delivery.SecretKnownHosts], sshAddress(g.endpoint))
	return err
}
