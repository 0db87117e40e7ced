package backups

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"net/http"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
)

// CreateKey implements [schedule.Site]. The passphrase is for backup-to without backup-key-file.
func (s *Site) CreateKey(ctx context.Context) error {
	p, revision, err := s.latest(ctx)
	if err != nil || p.Keys != nil {
		return err
	}
	p.Keys, p.KeyShown = [][]byte{[]byte(rand.Text() + "\n")}, false
	return s.write(ctx, p, revision)
}

// keyUnshown reports whether the leader has created the plan's passphrase, and no user has seen it.
func (p plan) keyUnshown() bool { return p.To == "" && p.Keys != nil && !p.KeyShown }

func (s *Site) showKey(*http.Request) (any, error) {
	p, _, err := s.read()
	if err != nil || p.Keys == nil {
		return nil, cmp.Or(err, reply.Errorf(http.StatusConflict, "%w", errUnset))
	}
	keys := adminwire.BackupKeys{Key: p.keyFile(), Earlier: p.Keys[1:], Unshown: p.keyUnshown()}
	if !bytes.Equal(p.ResticPassword, keys.Key) {
		keys.ResticPassword = p.ResticPassword
	}
	return keys, nil
}
