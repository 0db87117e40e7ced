package gossipkey

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// again is when what failed is tried once more.
	again = 5 * time.Second
	// look is how often the leader looks at the peers while a rotation runs.
	look = 500 * time.Millisecond
	// settle is how long a step lasts once every living peer has done it: as long as an exchange of gossip over TCP may.
	settle = 2 * time.Second
)

// Store is the cluster's state, which can be read once Started is closed.
type Store interface {
	raftstore.Store
	Started() <-chan struct{}
}

// Gossip is what this package needs of [cluster.Members].
type Gossip interface {
	SetKeys(keys [][]byte) error
	Member(name string) (cluster.Member, bool)
	Changed()
}

// Rotator is a peer's part in rotations. Its methods may be called concurrently.
type Rotator struct {
	id       *identity.Identity
	store    Store
	registry *cluster.Registry
	gossip   Gossip
	log      *slog.Logger
	failure  atomic.Pointer[error]
}

// New has no effect before [Rotator.Follow].
func New(id *identity.Identity, store Store, registry *cluster.Registry, gossip Gossip, log *slog.Logger) *Rotator {
	return &Rotator{id: id, store: store, registry: registry, gossip: gossip, log: log}
}

// Progress reads the local state.
func (r *Rotator) Progress() (Progress, error) {
	rec, _, err := read(r.store)
	if err != nil {
		return Progress{}, err
	}
	return r.progress(rec)
}

func (r *Rotator) progress(rec record) (Progress, error) {
	peers, err := r.registry.Peers()
	p := Progress{Step: rec.Step, Serial: rec.Serial}
	for _, peer := range peers {
		switch m, _ := r.gossip.Member(peer.Name); { // zero: gossip has not met it
		case peer.GossipKeys == rec.Serial:
		case m.Self || m.State.Up():
			p.Waits = append(p.Waits, peer.Name)
		default:
			p.Off = append(p.Off, peer.Name)
		}
	}
	return p, err
}

// Rotate begins a rotation, unless one is running. It returns before anything is done.
func (r *Rotator) Rotate(ctx context.Context) error {
	if err := r.store.Sync(ctx); err != nil {
		return err
	}
	rec, kv, err := read(r.store)
	if err != nil || rec.running() {
		return err
	}
	have := r.id.GossipKeys()
	if kv != nil && len(rec.Keys) > 0 {
		have.Serial, have.Keys = max(have.Serial, rec.Serial), rec.Keys
	}
	key := make([]byte, 32)
	rand.Read(key) // it never fails
	done, err := write(ctx, r.store, kv, begin(have, key))
	if err == nil && !done {
		err = errors.New("another rotation of the gossip key is in progress; try again")
	}
	return err
}

// Lead takes a rotation from step to step, for a term of leadership.
func (r *Rotator) Lead(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	changed := make(chan struct{}, 1)
	g.Go(func() error { return raftstore.Wake(ctx, r.store, RecordKey, changed) })
	g.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			}
			if err := r.step(ctx); err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

// step waits until the living peers have done the step of a running rotation, and records the next.
func (r *Rotator) step(ctx context.Context) error {
	rec, kv, err := read(r.store)
	if err != nil || !rec.running() {
		return err
	}
	for steady := time.Duration(0); steady < settle; steady += look {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(look):
		}
		p, err := r.progress(rec)
		if err != nil {
			return err
		}
		if len(p.Waits) > 0 {
			steady = -look
		}
	}
	_, err = write(ctx, r.store, kv, rec.next()) // if another one came first, that wakes Lead as well
	return err
}
