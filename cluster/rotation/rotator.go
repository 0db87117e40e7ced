package rotation

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// again is when what failed is tried once more.
const again = 5 * time.Second

// Rotator is a peer's part in rotations.
type Rotator struct {
	Identity *identity.Identity
	Store    Store
	Log      *slog.Logger
	// Fetch calls take with the keys of CAs that other peers have, one peer after the other, until it returns nil. nil on a witness.
	Fetch func(ctx context.Context, take func(keys []byte) error) error
	// Peers are all that have a record, this one included.
	Peers func() ([]Peer, error)
	// Retire ends what the CA before has vouched for and no certificate shows: join tokens. The leader calls it before
	// the last step, perhaps again. nil: there is nothing.
	Retire func(context.Context) error

	// mu keeps a CA that is being made from being taken for one that the cluster does not want.
	mu sync.Mutex
}

// Progress is how far a rotation is, for people.
type Progress struct {
	Step Step   `json:"step,omitempty"` // empty: the cluster has the CA that it was made with
	CA   string `json:"ca,omitempty"`   // names the newest
	// Waits are living peers that have not done this step yet, Off those that will when they are back.
	Waits []string  `json:"waits,omitempty"`
	Off   []string  `json:"off,omitempty"`
	Until time.Time `json:"until,omitzero"`
}

// Progress reads the local state.
func (r *Rotator) Progress() (Progress, error) {
	rec, _, err := read(r.Store)
	if err != nil {
		return Progress{}, err
	}
	peers, err := r.Peers()
	if err != nil {
		return Progress{}, err
	}
	if rec == nil {
		var p Progress
		for _, x := range peers {
			if !x.Alive {
				p.Off = append(p.Off, x.Name)
			}
		}
		return p, nil
	}
	p := Progress{Step: rec.Step, CA: identity.MarkAuthorities([]byte(rec.CA)), Until: rec.Until}
	p.Waits, p.Off = rec.behind(peers)
	return p, nil
}

// Rotate begins a rotation, in which the CA before is accepted until a time at least (zero: no longer than needed). If one goes on
// already, it only sets that time, or nothing (zero). It returns before anything is done.
func (r *Rotator) Rotate(ctx context.Context, until time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.apply(ctx); err != nil {
		return err
	}
	old, kv, err := read(r.Store)
	if err != nil {
		return err
	}
	peers, err := r.currentPeers(ctx)
	if err != nil {
		return err
	}
	next := Record{Step: Spread, Until: until}
	if old != nil && old.Step != Done && !old.lost(peers) {
		if next = *old; !until.IsZero() {
			next.Until = until
		}
	} else {
		s, err := r.Identity.NewSuccessor()
		if err != nil {
			return err
		}
		pin := r.Identity.Pin()
		next.CA, next.Before, next.First = string(s.CA), string(s.Before), hex.EncodeToString(pin[:])
		if old != nil {
			next.First = old.First
		}
		for _, b := range s.Bridges {
			next.Bridges = append(next.Bridges, string(b))
		}
		// Its key must be on a disk before the others are told.
		if err := r.Identity.SetAuthorities(next.Certificates(), s.Key); err != nil {
			return err
		}
	}
	done, err := write(ctx, r.Store, kv, next)
	if err == nil && !done {
		err = errors.New("rotate the CA: another rotation is in progress; try again")
	}
	return err
}

// currentPeers returns all peers, as the leader has them now.
func (r *Rotator) currentPeers(ctx context.Context) ([]Peer, error) {
	if err := r.Store.Sync(ctx); err != nil {
		return nil, err
	}
	return r.Peers()
}

// ErrNotBehind refuses the keys of the CAs to a peer that has no need of them.
var ErrNotBehind = errors.New("the keys of the CAs are given only to a recorded peer that has yet to follow a rotation")

// KeysFor are the keys that another peer asks for by its Fetch; [ErrNotBehind].
func (r *Rotator) KeysFor(name string) ([]byte, error) {
	rec, _, err := read(r.Store)
	if err != nil {
		return nil, err
	}
	if rec == nil {
		return nil, ErrNotBehind
	}
	peers, err := r.Peers()
	if err != nil {
		return nil, err
	}
	if living, off := rec.behind(peers); !slices.Contains(living, name) && !slices.Contains(off, name) {
		return nil, ErrNotBehind
	}
	return r.Identity.AuthorityKeys()
}

// Follow has this peer accept what the cluster wants, until ctx ends. changed wakes when the record may be another one, and at first.
func (r *Rotator) Follow(ctx context.Context, changed <-chan struct{}) error {
	for {
		r.mu.Lock()
		err := r.apply(ctx)
		r.mu.Unlock()
		if ctx.Err() != nil {
			return nil
		}
		var retry <-chan time.Time
		if err != nil {
			r.Log.Warn("this peer does not have the CAs that the cluster wants, trying again", "err", err, "in", again)
			retry = time.After(again)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

// apply does what the record says. The caller holds mu.
func (r *Rotator) apply(ctx context.Context) error {
	rec, _, err := read(r.Store)
	if rec == nil || err != nil {
		return err
	}
	if !bytes.Equal(rec.Certificates(), r.Identity.Authorities()) {
		// After a start, the local state may be older than what this peer did.
		if err := r.Store.Sync(ctx); err != nil {
			return err
		}
		if rec, _, err = read(r.Store); rec == nil || err != nil {
			return err
		}
	}
	certs, before := rec.Certificates(), r.Identity.AuthoritiesMark()
	err = r.Identity.SetAuthorities(certs, nil)
	if errors.Is(err, identity.ErrAuthorityKey) && r.Fetch != nil {
		err = r.Fetch(ctx, func(keys []byte) error { return r.Identity.SetAuthorities(certs, keys) })
	}
	if err == nil && r.Identity.AuthoritiesMark() != before {
		r.Log.Info("this peer has the CAs that the cluster wants", "step", rec.Step)
	}
	return err
}

// Lead takes a rotation from step to step, for a term of leadership. changed wakes when the record or a peer's may be another one,
// and at first.
func (r *Rotator) Lead(ctx context.Context, changed <-chan struct{}) error {
	var steady time.Time // since when all living peers have done a step
	var of Step
	for {
		rec, kv, err := read(r.Store)
		if err != nil {
			return err
		}
		var look <-chan time.Time
		if rec != nil && rec.Step != Done {
			peers, err := r.Peers()
			if err != nil {
				return err
			}
			if living, _ := rec.behind(peers); len(living) > 0 || of != rec.Step {
				steady, of = time.Now(), rec.Step
			}
			step, wait := rec.next(peers, time.Since(steady), time.Now())
			if step != rec.Step {
				if err := r.proceed(ctx, kv, *rec, step); err != nil {
					return err
				}
				continue
			}
			look = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-look:
		}
	}
}

// proceed returns when this peer knows of the next step.
func (r *Rotator) proceed(ctx context.Context, kv *raftstore.KV, rec Record, step Step) error {
	rec.Step = step
	if step == Done {
		rec.Before, rec.Until = "", time.Time{}
		if r.Retire != nil {
			if err := r.Retire(ctx); err != nil {
				return err
			}
		}
	}
	done, err := write(ctx, r.Store, kv, rec)
	if err == nil && done {
		r.Log.Info("the rotation of the cluster's CA goes on", "step", step)
	}
	return errors.Join(err, r.Store.Sync(ctx))
}
