// Package routes keeps the pod network's routes and tunnels in line with the peer records and gossip, and tells
// Services which peers can be reached. Package network writes them to the kernel.
package routes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// routesAgain is when what the kernel refused is tried once more.
	routesAgain = 5 * time.Second
	// routeLinger is for how long a dead peer keeps its routes: the Services' rules leave its
	// endpoints first, within a fraction of this, for what they send where no route leads is
	// refused. (A packet to where nobody is any more is sent again, and by then elsewhere.)
	routeLinger = time.Second
)

// Network is where the routes go. [network.Network] is one.
type Network interface {
	SetAddress(ctx context.Context, address netip.Addr) error
	Use(ctx context.Context, backend string) error
	SetPeers(ctx context.Context, peers []overlay.Peer) error
}

// Records are the peers and the backend that the cluster wants. [cluster.Registry] has them.
type Records interface {
	Peers() ([]cluster.Peer, error)
	Backend() string
}

// Liveness says who lives. Wake has all its subscribers look again.
type Liveness interface {
	Alive(peer string) bool
	Subscribe() <-chan struct{}
	Wake()
}

// Config is what a [Keeper] needs; all of it is required.
type Config struct {
	Self     string
	Settings identity.Settings
	Network  Network
	Store    raftstore.Store // is watched for changes of Records
	Records  Records
	Liveness Liveness
	Member   func(peer string) (cluster.Member, bool)
	Hidden   func(peer string) (hidden, known bool)
	Meeting  func(peer string) cluster.Meeting
	Underlay func() netip.Addr // this machine's address under the pod network
	Log      *slog.Logger
}

// Keeper keeps the routes. Reached and Unrouted may be called at any time.
type Keeper struct {
	cfg      Config
	routed   atomic.Pointer[map[string]bool] // whether packets have a route to the other peers; nil: not known yet
	unrouted atomic.Pointer[string]          // nil: packets go as wanted
}

// New returns a keeper that does not run yet.
func New(cfg Config) *Keeper { return &Keeper{cfg: cfg} }

// Unrouted says why packets to other peers do not go as wanted; "": they do.
func (k *Keeper) Unrouted() string {
	if why := k.unrouted.Load(); why != nil {
		return *why
	}
	return ""
}

// Reached tells whether a Service may send to a peer's pods. One that has come back is
// Reached once its routes are there.
func (k *Keeper) Reached(name string) bool {
	if !k.cfg.Liveness.Alive(name) {
		return false
	}
	routed := k.routed.Load()
	if routed == nil {
		return true
	}
	has, other := (*routed)[name]
	return has || !other
}

// departures are the peers that died and have their routes still, and since when.
type departures map[string]time.Time

// routed tells whether a peer is to have routes now; had is whether it has them.
func (d departures) routed(name string, alive, had bool, now time.Time) bool {
	since, leaving := d[name]
	switch {
	case alive || !had:
		delete(d, name)
		return alive
	case !leaving:
		d[name] = now
		return true
	case now.Sub(since) < routeLinger:
		return true
	}
	delete(d, name)
	return false
}

// Run keeps the pod network's routes and tunnels in line with the peer
// records (who there is, with which share), the backend that the cluster wants, and
// gossip (where, and alive).
func (k *Keeper) Run(ctx context.Context) error {
	changed := k.cfg.Liveness.Subscribe()
	records := make(chan struct{}, 1)
	watching := make(chan error, 1)
	go func() {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return raftstore.Wake(ctx, k.cfg.Store, cluster.PeersPrefix, records) })
		group.Go(func() error { return raftstore.Wake(ctx, k.cfg.Store, cluster.BackendKey, records) })
		watching <- group.Wait()
	}()
	logged := "" // of what stays so until a record changes
	leaving := departures{}
	for {
		var again <-chan time.Time
		err, why := k.set(ctx, leaving), ""
		if len(leaving) > 0 {
			again = time.After(routeLinger / 4)
		}
		if err != nil && ctx.Err() == nil {
			why = err.Error()
			k.unrouted.Store(&why)
		} else {
			k.unrouted.Store(nil)
		}
		switch {
		case why == "":
			logged = ""
		case !overlay.OnlyNoAddress(err):
			k.cfg.Log.Error("routes to the other peers are not as wanted, trying again", "err", err, "in", routesAgain)
			again = time.After(routesAgain)
		case why != logged:
			logged = why
			k.cfg.Log.Warn("there are no routes to some pods of other peers", "err", err)
		}
		select {
		case <-ctx.Done():
			return <-watching
		case err := <-watching:
			return err
		case <-changed:
		case <-records:
		case <-again:
		}
	}
}

// set writes what the routes should be now. leaving is its own, from one call to the next.
func (k *Keeper) set(ctx context.Context, leaving departures) error {
	records, err := k.cfg.Records.Peers()
	if err != nil {
		return err
	}
	settings := k.cfg.Settings
	var peers []overlay.Peer
	was, routed, back := k.routed.Load(), map[string]bool{}, false
	for _, r := range records {
		if r.Name == k.cfg.Self || r.Witness {
			continue
		}
		key, err := wgtypes.ParseKey(r.WireGuardKey)
		if err != nil {
			return fmt.Errorf("read WireGuard key of %s: %w", r.Name, err)
		}
		at := r.Address
		m, _ := k.cfg.Member(r.Name) // zero: gossip has not met it
		if m.Address.IsValid() {
			at = m.Address
		}
		alive, had := k.cfg.Liveness.Alive(r.Name), was != nil && (*was)[r.Name]
		routed[r.Name] = leaving.routed(r.Name, alive, had, time.Now())
		back = back || was != nil && routed[r.Name] && !had
		hidden, known := k.cfg.Hidden(r.Name)
		if !known { // this daemon has just begun; what WireGuard has learnt is not overwritten
			hidden = m.Hidden
		}
		peers = append(peers, overlay.Peer{
			Name: r.Name, Endpoint: at, Other: r.OtherAddress, PodCIDRs: settings.PeerCIDRs(r.PodCIDR),
			WireGuardKey: overlay.Key(key), Port: m.WireGuardPort,
			Started: m.WireGuardStarted, Alive: routed[r.Name], AnswersDNS: m.State.Up(),
			Hidden: hidden, HiddenFrom: k.cfg.Meeting(r.Name).Undialled != "",
		})
	}
	err = errors.Join(k.cfg.Network.SetAddress(ctx, k.cfg.Underlay()), k.cfg.Network.Use(ctx, k.cfg.Records.Backend()),
		k.cfg.Network.SetPeers(ctx, peers))
	k.routed.Store(&routed)
	maps.DeleteFunc(leaving, func(name string, _ time.Time) bool { _, there := routed[name]; return !there })
	if back {
		k.cfg.Liveness.Wake()
	}
	return err
}
