package keyring

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// again is when what failed is tried once more.
	again = 5 * time.Second
	// settle is how long the leader waits after a change, for more to come.
	settle = 500 * time.Millisecond
)

// Peer is another peer, as the leader sees it.
type Peer struct {
	Name  string
	Alive bool
}

// Leader gives the cluster its keys, for a term of leadership.
type Leader struct {
	Ring  *Ring
	Peers func() ([]Peer, error) // the others
	// Changed wakes when [Record], a Secret or a peer's record may be another one, and at first.
	Changed <-chan struct{}
	// Give returns when a peer has all keys of Ring on its disk.
	Give func(ctx context.Context, peer string) error
	Log  *slog.Logger
}

// Run blocks until ctx ends. It looks at each change of a Secret, because a peer that is behind may still write with the
// key before.
func (l *Leader) Run(ctx context.Context) error {
	for {
		err := l.step(ctx)
		var retry <-chan time.Time
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			l.Log.Warn("the keys of Secrets are not as wanted, trying again", "err", err, "in", again)
			retry = time.After(again)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.Changed:
		case <-retry:
		}
		select {
		case <-ctx.Done():
		case <-time.After(settle):
		}
	}
}

// step does all that can be done now.
func (l *Leader) step(ctx context.Context) error {
	if err := l.Ring.store.Sync(ctx); err != nil {
		return err
	}
	if rec := l.Ring.record(); rec.Key == "" || rec.Rotate {
		peers, err := l.Peers()
		if err != nil {
			return err
		}
		if err := l.newKey(ctx, rec, peers); err != nil {
			return err
		}
	}
	return l.rewrite(ctx)
}

// newKey has Secrets written with another key, once every living peer has it. Others get it when they are back.
func (l *Leader) newKey(ctx context.Context, rec Record, peers []Peer) error {
	key, err := l.Ring.spare(rec)
	if err != nil {
		return err
	}
	for _, p := range peers {
		if !p.Alive {
			continue
		}
		if err := l.Give(ctx, p.Name); err != nil {
			return fmt.Errorf("give %s the new key: %w", p.Name, err)
		}
	}
	err = update(ctx, l.Ring.store, func(now *Record) error {
		now.Key, now.Rotate = key, false
		return nil
	})
	if err == nil {
		l.Log.Info("Secrets are encrypted with a new key", "key", key)
	}
	return err
}

// spare is a key that nothing was written with: one that an earlier leader gave to the peers, or a new one.
func (r *Ring) spare(rec Record) (string, error) {
	used, err := r.Used()
	if err != nil {
		return "", err
	}
	for _, k := range r.Keys() {
		if k.Name != rec.Key && !slices.Contains(used, k.Name) && !slices.Contains(rec.Retired, k.Name) {
			return k.Name, nil
		}
	}
	k, err := newKey()
	if err != nil {
		return "", err
	}
	return k.Name, r.Add([]Key{k})
}

// rewrite encrypts with the cluster's key what is not. When nothing is left, other keys retire.
func (l *Leader) rewrite(ctx context.Context) error {
	rec := l.Ring.record()
	stale, err := staleSecrets(l.Ring.store, rec.Key)
	if err != nil {
		return err
	}
	wasClear, unread := false, map[string]bool{}
	for _, kv := range stale {
		about := value.DefaultContext(kv.Key)
		plain, _, err := l.Ring.TransformFromStorage(ctx, kv.Value, about)
		if err != nil { // the others can be written nevertheless
			unread[keyOf(kv.Value)] = true
			l.Log.Error("a Secret cannot be read", "key", kv.Key, "err", err)
			continue
		}
		sealed, err := l.Ring.TransformToStorage(ctx, plain, about)
		if err != nil {
			return err
		}
		res, err := l.Ring.store.Txn(ctx, raftstore.Txn{{Key: kv.Key, If: kv.ModRevision, Kind: raftstore.Put, Value: sealed}})
		if err != nil {
			return fmt.Errorf("encrypt Secrets: %w", err)
		}
		wasClear = wasClear || keyOf(kv.Value) == ""
		if !res.Applied { // it was written meanwhile; the watch tells of it
			unread[keyOf(kv.Value)] = true
		}
	}
	var old []string
	for _, k := range l.Ring.Keys() {
		if k.Name != rec.Key && !unread[k.Name] && !slices.Contains(rec.Retired, k.Name) {
			old = append(old, k.Name)
		}
	}
	if !wasClear && len(old) == 0 {
		return nil
	}
	var clean []raftstore.Op
	if wasClear {
		clean = append(clean, raftstore.Clean(l.Ring.store))
	}
	return update(ctx, l.Ring.store, func(now *Record) error {
		if now.Key == rec.Key && !now.Rotate {
			now.Retired = append(slices.Clone(now.Retired), old...)
		}
		return nil
	}, clean...)
}
