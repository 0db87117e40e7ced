// Package authorities runs rotations of the cluster's CA on a peer: it carries the keys of CAs between peers, tells
// the rest of the daemon when the CAs change, and keeps the administrator's kubeconfig valid. Package rotation decides
// the steps.
package authorities

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Records are the peers of the cluster. [cluster.Registry] has them.
type Records interface {
	Peers() ([]cluster.Peer, error)
}

// Gossip says who lives. [cluster.Members] is one.
type Gossip interface {
	Snapshot() []cluster.Member
	Member(name string) (cluster.Member, bool)
}

// Remote is the way to and from other peers.
type Remote interface {
	// Endpoint is the base of a peer's URLs, and a transport that leads there.
	Endpoint(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	// Verify names the peer on the other side of a connection. A witness is an error.
	Verify(*tls.ConnectionState) (string, error)
}

// Config is what a [Keeper] needs; all of it is required.
type Config struct {
	Identity *identity.Identity
	Store    raftstore.Store
	Records  Records
	Gossip   Gossip
	Remote   Remote
	// Retire is [rotation.Rotator]'s.
	Retire  func(context.Context) error
	APIPort uint16       // for the administrator's kubeconfig
	Log     *slog.Logger // without a component
}

// Keeper keeps this peer's CAs as the cluster wants them. Its methods may be called concurrently.
type Keeper struct {
	cfg     Config
	rotator *rotation.Rotator

	mu        sync.Mutex
	listeners []func()
}

// New returns a keeper that does not run yet.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg}
	k.rotator = &rotation.Rotator{
		Identity: cfg.Identity, Store: cfg.Store, Log: cfg.Log.With("component", "cluster"),
		Fetch: k.fetch, Peers: k.holders, Retire: cfg.Retire,
	}
	return k
}

// Rotator begins rotations and tells their progress.
func (k *Keeper) Rotator() *rotation.Rotator { return k.rotator }

// OnChange has [Keeper.Run] call f after each later change of the CAs, after those that were added before. A part
// that is made while the keeper runs adds itself once it exists.
func (k *Keeper) OnChange(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listeners = append(k.listeners, f)
}

// Run has this peer accept the CAs that the cluster wants, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	changed := k.cfg.Identity.AuthoritiesChanged()
	g.Go(func() error {
		return raftstore.OnChange(ctx, k.cfg.Store, []string{rotation.RecordKey}, k.rotator.Follow)
	})
	g.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			}
			changed = k.cfg.Identity.AuthoritiesChanged()
			k.notify()
		}
	})
	return g.Wait()
}

func (k *Keeper) notify() {
	k.mu.Lock()
	listeners := slices.Clone(k.listeners)
	k.mu.Unlock()
	for _, f := range listeners {
		f()
	}
}

// Lead takes a rotation of the CA from step to step, for a term.
func (k *Keeper) Lead(ctx context.Context) error {
	return raftstore.OnChange(ctx, k.cfg.Store, []string{rotation.RecordKey, cluster.PeersPrefix}, k.rotator.Lead)
}

// Restarting wraps leader work that tells programs whom to trust: whenever the CAs change it is ended, and begun anew
// after a call of between.
func (k *Keeper) Restarting(run func(context.Context) error, between func()) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			changed := k.cfg.Identity.AuthoritiesChanged()
			part, cancel := context.WithCancel(ctx)
			go func() {
				defer cancel()
				select {
				case <-changed:
				case <-part.Done():
				}
			}()
			err := run(part)
			ended := part.Err() != nil
			cancel()
			if err != nil || !ended || ctx.Err() != nil {
				return err
			}
			between()
		}
	}
}

// holders are all peers, as far as they take part in rotations of the CA.
func (k *Keeper) holders() (all []rotation.Peer, err error) {
	records, err := k.cfg.Records.Peers()
	for _, r := range records {
		m, _ := k.cfg.Gossip.Member(r.Name) // zero: gossip has not met it
		all = append(all, rotation.Peer{
			Name: r.Name, Alive: m.Self || m.State.Up(), Mark: r.Authorities,
		})
	}
	return all, err
}
