package copies

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// sessionIdle is how long the snapshots of a session wait for its next read. A backup asks for the next volume at once.
const sessionIdle = 5 * time.Minute

// clone is a volume that has one snapshot of another, for a reader.
type clone struct{ name, snapshot string }

// clones are by the name of the volume that they are of.
type clones map[string]clone

func (all clones) remove(ctx context.Context, store volume.Store) (err error) {
	for _, one := range all {
		err = errors.Join(err, store.Remove(context.WithoutCancel(ctx), one.name))
	}
	return err
}

// sessions keeps the clones that each session has not read yet, between its reads. See package session.
type sessions struct {
	mu   sync.Mutex
	idle map[string]idleSession
}

type idleSession struct {
	clones clones
	expiry *time.Timer
}

// resume gives the caller the clones of a session, until it calls [sessions.suspend].
func (s *sessions) resume(id string) clones {
	s.mu.Lock()
	defer s.mu.Unlock()
	was, found := s.idle[id]
	if delete(s.idle, id); found && was.expiry.Stop() {
		return was.clones
	}
	return clones{}
}

// suspend keeps clones for the next read of a session, and removes them if none comes.
func (s *sessions) suspend(id string, unread clones, store volume.Store, log *slog.Logger) {
	if len(unread) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var expiry *time.Timer
	expiry = time.AfterFunc(sessionIdle, func() {
		s.mu.Lock()
		if s.idle[id].expiry == expiry {
			delete(s.idle, id)
		}
		s.mu.Unlock()
		if err := unread.remove(context.Background(), store); err != nil {
			log.Warn("could not delete the snapshots that a backup did not read", "err", err)
		}
	})
	if s.idle == nil {
		s.idle = map[string]idleSession{}
	}
	s.idle[id] = idleSession{unread, expiry}
}

// cloneForReader adds a clone of a volume as it is now to have. With group, it also adds clones of the same moment for
// the other volumes of its consistency group.
func (c *Copier) cloneForReader(ctx context.Context, name string, group bool, have clones) error {
	d, err := c.disk()
	if err != nil {
		return err
	}
	names := []string{name}
	if group {
		c.inspect(func(v *lifecycle.View) {
			for _, r := range lifecycle.GroupOf(v, name) {
				if r.Name != name && have[r.Name] == (clone{}) && lifecycle.Readable(v, r.Name) == nil {
					names = append(names, r.Name)
				}
			}
		})
	}
	return c.holding(ctx, func() error {
		local := make([]lifecycle.Local, len(names))
		for i, name := range names {
			local[i], _ = c.lookup(name)
		}
		ids, err := d.Take(ctx, names, local)
		if err != nil {
			return err
		}
		for i, name := range names {
			one := clone{readPrefix + strings.ToLower(rand.Text()), ids[i]}
			if err := d.Store.Clone(ctx, one.name, name, one.snapshot); err != nil {
				return errors.Join(err, clones{name: one}.remove(ctx, d.Store))
			}
			have[name] = one
		}
		return nil
	}, names...)
}
