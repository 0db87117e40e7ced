package backups

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

const (
	defaultEvery, defaultKeep = 24 * time.Hour, 7
	// maxKey is in bytes: room for several post-quantum keys.
	maxKey = 16 << 10
	// maxFormerKeys bounds the time of opening a backup, for which each passphrase is tried.
	maxFormerKeys = 5
)

// plan is the site's schedule as it is stored. Without To, only Off, Request, Keys and KeyShown count, on top of each
// peer's configuration.
type plan struct {
	To     string         `json:"to,omitempty"`
	Bucket blobstore.Keys `json:"bucket,omitzero"`
	// Mounts are the mount points that To was found on, by peer.
	Mounts  map[string]string `json:"mounts,omitempty"`
	Every   time.Duration     `json:"every,omitempty"`
	Keep    int               `json:"keep,omitempty"`
	Volumes bool              `json:"volumes,omitempty"`
	// Keys are key files, the newest first. That one encrypts.
	Keys [][]byte `json:"keys,omitempty"`
	// KeyShown means that a user has seen the passphrase of [Site.CreateKey].
	KeyShown bool `json:"keyShown,omitempty"`

	Restic           string `json:"restic,omitempty"`
	ResticPassword   []byte `json:"resticPassword,omitempty"`
	ResticAppendOnly bool   `json:"resticAppendOnly,omitempty"`

	Off     bool   `json:"off,omitempty"`
	Request string `json:"request,omitempty"`
}

var errUnset = errors.New("the site has no backup schedule of its own yet: " +
	"name a destination, as in `rookery backup schedule /mnt/nas/rookery`")

// with returns the plan after a change, or the user's mistake. A change of what a backup has, or where, requests one.
func (p plan) with(c adminwire.BackupChange) (plan, error) {
	was := p
	if c.To = strings.TrimSpace(c.To); c.To != "" {
		if p.To == "" {
			p.Every, p.Keep, p.Volumes = defaultEvery, defaultKeep, true
		}
		p.To, p.Off = c.To, false
	}
	if p.To == "" && (c.Every != nil || c.Keep != nil || c.Volumes != nil || c.Key != nil || c.ResticAppendOnly != nil ||
		reroutes(c)) {
		return p, errUnset
	}
	p.Every, p.Keep, p.Volumes = *cmp.Or(c.Every, &p.Every), *cmp.Or(c.Keep, &p.Keep), *cmp.Or(c.Volumes, &p.Volumes)
	p.Off, p.Bucket = *cmp.Or(c.Off, &p.Off), cmp.Or(blobstore.Keys{ID: c.AccessKey, Secret: c.SecretKey}, p.Bucket)
	p.KeyShown = p.KeyShown || c.KeyShown
	if c.Key != nil && !bytes.Equal(c.Key, p.keyFile()) {
		former := slices.DeleteFunc(slices.Clone(p.Keys), func(key []byte) bool { return bytes.Equal(key, c.Key) })
		p.Keys = slices.Concat([][]byte{c.Key}, former[:min(len(former), maxFormerKeys)])
	}
	if c.Now && p.Off {
		return p, errors.New("scheduled backups are off: turn them on with `rookery backup schedule --on`")
	}
	if err := p.changeRestic(c); err != nil {
		return p, err
	}
	if c.Now || p.To != was.To || p.Restic != was.Restic || p.Volumes && !was.Volumes ||
		!bytes.Equal(p.keyFile(), was.keyFile()) {
		p.Request = rand.Text()
	}
	return p, p.validate()
}

// reroutes tells whether a change names a destination, or what opens one.
func reroutes(c adminwire.BackupChange) bool {
	return c.To != "" || c.AccessKey+c.SecretKey != "" || c.Restic != nil || c.ResticPassword != nil
}

func (p *plan) changeRestic(c adminwire.BackupChange) error {
	// A form sends back the address that it was shown, which has no password.
	if c.Restic != nil && *c.Restic != p.Restic && *c.Restic != p.restic().String() {
		p.Restic, p.ResticPassword, p.ResticAppendOnly = *c.Restic, nil, false
	}
	if p.ResticAppendOnly = *cmp.Or(c.ResticAppendOnly, &p.ResticAppendOnly); c.ResticPassword != nil {
		p.ResticPassword = c.ResticPassword
	}
	switch {
	case p.Restic == "" && (p.ResticPassword != nil || p.ResticAppendOnly):
		return errors.New("the schedule has no restic repository: name one with --restic")
	case p.Restic == "" || p.ResticPassword != nil:
		return nil
	}
	key, err := p.key()
	if err != nil {
		return err
	}
	if key.Public() {
		return errors.New("a public key cannot be the password of a restic repository: give --restic-password-file")
	}
	p.ResticPassword = p.keyFile()
	return nil
}

func (p plan) validate() error {
	_, dir := p.directory()
	switch {
	case p.To == "":
		return nil
	case dir == "" && !strings.HasPrefix(p.To, "s3://"), strings.ContainsFunc(p.To, unicode.IsControl):
		return errors.New("the destination has to be an absolute path that every peer has mounted, " +
			"PEER:/PATH for a disk on one peer, or s3://BUCKET/PREFIX")
	case p.Every < time.Minute || p.Keep < 1:
		return errors.New("the interval has to be at least a minute, and at least one backup has to be kept")
	case (p.Bucket.ID == "") != (p.Bucket.Secret == ""):
		return errors.New("give both the access key and the secret key")
	case len(p.keyFile()) > maxKey || len(p.ResticPassword) > maxKey:
		return fmt.Errorf("a key or a password has at most %d KiB: is this the right file?", maxKey>>10)
	case p.Restic != "" && !p.Volumes:
		return errors.New("a restic repository is for the files of volumes: save them, or add --restic none")
	}
	_, err := p.key()
	return err
}

// directory splits PEER:/PATH or /PATH. dir is "" for any other destination.
func (p plan) directory() (peer, dir string) {
	if filepath.IsAbs(p.To) {
		return "", p.To
	}
	if peer, dir, _ = strings.Cut(p.To, ":"); peer != "" && filepath.IsAbs(dir) && !strings.HasPrefix(dir, "//") {
		return peer, dir
	}
	return "", ""
}

func (p plan) keyFile() []byte {
	if len(p.Keys) == 0 {
		return nil
	}
	return p.Keys[0]
}

// key encrypts with the newest, and opens with all.
func (p plan) key() (all *backup.Key, _ error) {
	for _, file := range slices.Backward(p.Keys) {
		key, err := backup.ParseKey(file, "the key file")
		if err != nil {
			return nil, err
		}
		all = key.Or(all)
	}
	if all == nil {
		return nil, errors.New("backups are encrypted: give a passphrase")
	}
	return all, all.CanEncrypt()
}

func (p plan) restic() restic.Settings {
	if p.Restic == "" {
		return restic.Settings{}
	}
	access := &restic.Access{Address: p.Restic, Password: p.ResticPassword, InState: true}
	if p.Bucket.ID != "" {
		access.Credentials = []string{"AWS_ACCESS_KEY_ID=" + p.Bucket.ID, "AWS_SECRET_ACCESS_KEY=" + p.Bucket.Secret}
	}
	return restic.Settings{Address: p.Restic, AppendOnly: p.ResticAppendOnly, Given: access}
}
