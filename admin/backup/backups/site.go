// Package backups has the backup schedule that is set once for the whole site: it stores it, tries its destination from
// every peer, and serves a directory that only one peer has. Package admin/backup/schedule makes the backups.
package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// planKey is no Secret: many controllers read all of those, and a backup has the key of the cluster's CA.
const planKey = keyring.PrivatePrefix + "backup-schedule"

// Roster names the other peers, without witnesses.
type Roster interface {
	Living() []string
	Known() []string
}

// Config is what a [Site] needs.
type Config struct {
	Self string
	// Own are the settings in this peer's configuration. They apply while the site has no destination.
	Own    schedule.Settings
	Store  raftstore.Store
	Keys   value.Transformer // that of Secrets
	Roster Roster
	// Do sends a request to another peer.
	Do        func(peer string, r *http.Request) (*http.Response, error)
	ResticDir string
	DataDir   string // this peer's
	// Pools returns the directories of this peer's pools, by name.
	Pools func() map[string]string
	// Suspended is why no backups are made, whatever the schedule says. The destination is only read then. It may be nil.
	Suspended error
}

// Site is the schedule as this peer sees it. It is safe for concurrent use.
type Site struct {
	cfg   Config
	watch riskWatch

	mu       sync.Mutex
	settings schedule.Settings
	revision int64 // of the plan that settings are made of; 0: there is none
}

// New returns a site that does nothing until it is asked.
func New(cfg Config) *Site { return &Site{cfg: cfg, settings: cfg.Own} }

// Settings implements [schedule.Site]. It needs no quorum, and does not touch the destination.
func (s *Site) Settings() (schedule.Settings, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, revision, err := s.read()
	if err != nil {
		return schedule.Settings{}, err
	}
	if revision != s.revision {
		settings, err := s.settingsOf(p)
		if err != nil {
			return schedule.Settings{}, err
		}
		s.settings, s.revision = settings, revision
	}
	to := s.settings
	to.Off = to.Off || s.cfg.Suspended != nil
	return to, nil
}

// Watch implements [schedule.Site].
func (s *Site) Watch(ctx context.Context, f func(context.Context, <-chan struct{}) error) error {
	return raftstore.OnChange(ctx, s.cfg.Store, []string{planKey}, f)
}

// Restic is the site's repository, or else that of this peer's configuration, which earlier backups may need.
func (s *Site) Restic() (restic.Settings, error) {
	to, err := s.Settings()
	return cmp.Or(to.Restic, s.cfg.Own.Restic), err
}

func (s *Site) settingsOf(p plan) (schedule.Settings, error) {
	to := s.cfg.Own
	if p.To != "" {
		key, badKey := p.key()
		store, badStore := s.open(p)
		if err := cmp.Or(badKey, badStore); err != nil {
			return to, err
		}
		to = schedule.Settings{
			To: p.To, Store: store, Every: p.Every, Keep: p.Keep, Key: key.Or(to.Key), Volumes: p.Volumes, Restic: p.restic(),
		}
	} else if p.Keys != nil {
		created, err := p.key()
		if err != nil {
			return to, err
		}
		if to.Key != nil {
			to.Key = to.Key.Or(created)
		} else {
			to.Key, to.KeyUnshown = created, p.keyUnshown()
		}
	}
	to.Off, to.Request = p.Off, p.Request
	return to, nil
}

func (s *Site) open(p plan) (blobstore.Store, error) {
	switch peer, dir := p.directory(); {
	case dir == "":
		return p.Bucket.OpenS3(p.To)
	case s.cfg.Suspended != nil && (peer == "" || peer == s.cfg.Self):
		return blobstore.Directory(dir), nil // whose List creates nothing
	case peer == "" || peer == s.cfg.Self:
		return mounted{blobstore.Directory(dir), p.Mounts[s.cfg.Self]}, nil
	default:
		return &blobstore.Remote{Peer: peer, Path: adminwire.Prefix + filesRoute + url.PathEscape(p.To), Do: s.send}, nil
	}
}

// send does not wait for a peer that is known to be down.
func (s *Site) send(peer string, r *http.Request) (*http.Response, error) {
	if !slices.Contains(s.cfg.Roster.Living(), peer) {
		return nil, errors.New("the peer is down, or no longer in the cluster")
	}
	return s.cfg.Do(peer, r)
}

// mounted is a directory that is not used while the file system at point is missing.
type mounted struct {
	blobstore.Directory
	point string
}

// List, with which each backup begins, creates the directory on a new disk that is mounted in the place of the old one.
func (m mounted) List(ctx context.Context) ([]blobstore.File, error) {
	point, err := mountpoint.Of(string(m.Directory), m.point)
	if err == nil && point == m.point {
		_, err = prepare(string(m.Directory), point, "")
	}
	if err != nil {
		return nil, err
	}
	return m.Directory.List(ctx)
}

func (m mounted) Put(ctx context.Context, name string, r io.Reader, atMost int64) error {
	if _, err := mountpoint.Of(string(m.Directory), m.point); err != nil {
		return err
	}
	return m.Directory.Put(ctx, name, r, atMost)
}

// read returns the plan in this peer's copy of the store. Both are zero if there is none.
func (s *Site) read() (p plan, revision int64, err error) {
	kv, _ := s.cfg.Store.Get(planKey)
	if kv == nil {
		return p, 0, nil
	}
	plain, _, err := s.cfg.Keys.TransformFromStorage(context.Background(), kv.Value, value.DefaultContext(planKey))
	if err == nil {
		err = json.Unmarshal(plain, &p)
	}
	if err != nil {
		return p, 0, fmt.Errorf("read the backup schedule: %w", err)
	}
	return p, kv.ModRevision, nil
}

// write replaces the plan that was read at a revision.
func (s *Site) write(ctx context.Context, p plan, revision int64) error {
	data, err := json.Marshal(p)
	if err == nil {
		data, err = s.cfg.Keys.TransformToStorage(ctx, data, value.DefaultContext(planKey))
	}
	if err != nil {
		return fmt.Errorf("encrypt the backup schedule: %w", err)
	}
	return s.commit(ctx, raftstore.Txn{{Key: planKey, If: revision, Kind: raftstore.Put, Value: data}})
}

func (s *Site) commit(ctx context.Context, txn raftstore.Txn) error {
	switch result, err := s.cfg.Store.Txn(ctx, txn); {
	case err != nil:
		return err
	case !result.Applied:
		return errors.New("somebody else has just changed the backup schedule: look at it, and try again")
	}
	return nil
}
