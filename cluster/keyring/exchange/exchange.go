// Package exchange carries the keys of Secrets between peers, and runs package keyring's follower and leader over
// that. Witnesses are neither asked for keys nor given any.
package exchange

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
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

// Remote is the way to other peers.
type Remote interface {
	// Endpoint is the base of a peer's URLs, and a transport that leads there.
	Endpoint(ctx context.Context, peer string) (*url.URL, http.RoundTripper, error)
	// Witness tells whether a peer is recorded as one that only votes.
	Witness(peer string) bool
}

// Config is what an [Exchange] needs; all of it is required.
type Config struct {
	Self    string
	Ring    *keyring.Ring
	Store   raftstore.Store
	Records Records
	Gossip  Gossip
	Remote  Remote
	Log     *slog.Logger // without a component
}

// Exchange is both ends of [Path]. Its methods may be called concurrently.
type Exchange struct{ cfg Config }

// New returns an exchange that does not run yet.
func New(cfg Config) *Exchange { return &Exchange{cfg: cfg} }

// Run has this peer do what the cluster wants of its keys, until ctx ends.
func (e *Exchange) Run(ctx context.Context) error {
	return raftstore.OnChange(ctx, e.cfg.Store, []string{keyring.RecordKey}, func(ctx context.Context, changed <-chan struct{}) error {
		f := keyring.Follower{Ring: e.cfg.Ring, Changed: changed, Fetch: e.fetch, Log: e.cfg.Log.With("component", "keyring")}
		return f.Run(ctx)
	})
}

// Lead gives the cluster its keys, for a term.
func (e *Exchange) Lead(ctx context.Context) error {
	prefixes := []string{keyring.RecordKey, keyring.SecretsPrefix, keyring.PrivatePrefix, cluster.PeersPrefix}
	return raftstore.OnChange(ctx, e.cfg.Store, prefixes, func(ctx context.Context, changed <-chan struct{}) error {
		l := keyring.Leader{
			Ring: e.cfg.Ring, Peers: e.holders, Changed: changed, Give: e.swap, Log: e.cfg.Log.With("component", "keyring"),
		}
		return l.Run(ctx)
	})
}

// fetch asks living peers until this one has the key that it misses.
func (e *Exchange) fetch(ctx context.Context) error {
	var all []error
	for _, m := range e.cfg.Gossip.Snapshot() {
		// The record is asked too: gossip is only the peer's own word.
		if m.Self || m.Witness || e.cfg.Remote.Witness(m.Name) || !m.State.Up() {
			continue
		}
		if err := e.swap(ctx, m.Name); err != nil {
			all = append(all, fmt.Errorf("ask %s: %w", m.Name, err))
		}
		if e.cfg.Ring.Missing() == "" {
			return nil
		}
	}
	return errors.Join(append(all, fmt.Errorf("no reachable peer has the key %s of the Secrets", e.cfg.Ring.Missing()))...)
}

// holders are the other peers, as far as they may read Secrets.
func (e *Exchange) holders() (all []keyring.Peer, err error) {
	records, err := e.cfg.Records.Peers()
	for _, r := range records {
		if r.Name == e.cfg.Self || r.Witness {
			continue
		}
		m, _ := e.cfg.Gossip.Member(r.Name) // zero: gossip has not met it
		all = append(all, keyring.Peer{Name: r.Name, Alive: m.State.Up()})
	}
	return all, err
}
