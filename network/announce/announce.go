// Package announce answers on the LAN for the addresses of LoadBalancer Services: for each
// address one peer does, chosen by all in the same way from who lives, so that nobody
// has to be asked ([owner]). Balancing what then arrives is package services' business, giving
// out the addresses that of the controllers. package peer runs an [Announcer].
//
// It answers for the site's address too. That one stays with its holder, which the peers learn by gossip ([Site]).
//
// The address is on no device of the machine: what the machine itself listens on is not
// reached under it.
package announce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	coreinformers "k8s.io/client-go/informers/core/v1"
	discoveryinformers "k8s.io/client-go/informers/discovery/v1"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Config is what an [Announcer] is made from; all fields are required unless they say otherwise.
type Config struct {
	Services coreinformers.ServiceInformer
	Slices   discoveryinformers.EndpointSliceInformer
	// Peers are those that live as far as is known and may answer for Services, this one
	// among them if it may. It must not block.
	Peers func() []Peer
	// Changed gets a value whenever the answer of Peers changes.
	Changed <-chan struct{}
	// Families are those of the addresses that the cluster gives out.
	Families []knftables.Family
	// Ours tells whether an address is one that the cluster gives out to Services; nil: none is.
	Ours func(netip.Addr) bool
	// Site is nil if this peer is set to no address of the site. Families and Overlaps count its addresses too.
	Site Site
	// Listeners are the TCP ports of the services on the host's network. It must not block, and may be nil.
	Listeners func() []sitewire.Server
	// Overlaps tells whether a network has such addresses. They are answered for on whichever device is in that
	// network. nil: only on the device of Address.
	Overlaps func(netip.Prefix) bool
	// Nodes and Client are how the peers learn which of them are on such a network. Both nil: each believes
	// that only itself is.
	Nodes  coreinformers.NodeInformer
	Client NodePatcher
	Self   string // this peer's name
	// Address is this peer's, on the device to answer on. It must not block. It is asked
	// again whenever Changed has a value.
	Address func() netip.Addr
	// SetMedium tells the other peers how this one is connected, for [Peer.Medium]. It must not block, and may be nil.
	SetMedium func(sitewire.Medium)
	Log       *slog.Logger
}

// Peer is one that may answer.
type Peer struct {
	Name      string
	Addresses []netip.Addr // of its machine, on the network between the machines
	Hidden    bool         // it cannot be dialled: it answers where no other on the segment can be dialled
	Medium    sitewire.Medium
}

// Announcer answers for the addresses that are this peer's to answer for.
type Announcer struct {
	cfg     Config
	dirty   chan struct{}
	mine    atomic.Pointer[map[netip.Addr]bool]
	failure atomic.Pointer[error] // nil: none

	conflicts atomic.Pointer[[]Conflict]
	networks  atomic.Pointer[[]netip.Prefix] // of this peer's other LANs; nil: not known yet
	untold    chan struct{}                  // its Node may say something else
	unwritten atomic.Pointer[error]          // how the last write to the Node went

	reach     reach
	portWatch portWatch
	newPorts  atomic.Bool // a Service, its pods or a Node have changed since the last round

	claimant claimant
	occupied atomic.Pointer[rivals]
}

// Addresses are those that this peer answers for now. It does not block.
func (a *Announcer) Addresses() []netip.Addr { return slices.Collect(maps.Keys(*a.mine.Load())) }

// New asks for the informers, which somebody else starts, and returns an announcer that
// does nothing until Run.
func New(cfg Config) *Announcer {
	cfg.Services.Informer()
	cfg.Slices.Informer()
	if cfg.Nodes != nil {
		cfg.Nodes.Informer()
	}
	a := &Announcer{cfg: cfg, dirty: make(chan struct{}, 1), untold: make(chan struct{}, 1)}
	a.mine.Store(&map[netip.Addr]bool{})
	return a
}

const (
	// settle collects the burst that one change makes.
	settle = 10 * time.Millisecond
	// pace bounds how often the peers' addresses are computed while many things change. A
	// peer that dies is not waited for.
	pace = 200 * time.Millisecond
	// repeats is how often an address is announced that has come here or may be disputed;
	// one frame is lost easily.
	repeats = 4
	// between the first repeats; each later pause is twice as long.
	between = 100 * time.Millisecond
	// retry is the pause after the device could not be used: it may have gone for a moment.
	retry = 5 * time.Second
)

// Run answers until ctx ends.
func (a *Announcer) Run(ctx context.Context) error {
	changed := follow.Each(func(any) { a.newPorts.Store(true); a.kick() })
	handlers := follow.Handlers{a.cfg.Services.Informer(): changed, a.cfg.Slices.Informer(): changed}
	if a.cfg.Nodes != nil {
		handlers[a.cfg.Nodes.Informer()] = a.nodeChanges()
	}
	stop, err := follow.Watch(ctx, a.cfg.Log, handlers)
	defer stop()
	if err != nil {
		return err
	}
	var telling sync.WaitGroup
	if a.cfg.Nodes != nil {
		telling.Go(func() { a.keepTelling(ctx) })
	}
	a.keepServing(ctx)
	telling.Wait()
	return nil
}

// keepServing serves, again after each failure, until ctx ends.
func (a *Announcer) keepServing(ctx context.Context) {
	logged := ""
	for ctx.Err() == nil {
		began := time.Now()
		err := a.serve(ctx)
		if errors.Is(err, errMoved) {
			continue
		}
		if err == nil || ctx.Err() != nil {
			break
		}
		a.failure.Store(&err)
		a.setClaims(sitewire.Claims{}, nil)
		a.reach.forget()
		// What fails for the same reason each time is said once, until it has worked for a while.
		if err.Error() != logged || time.Since(began) > retry {
			logged = err.Error()
			a.cfg.Log.Error("addresses on the LAN are not announced, trying again", "err", err, "pause", retry)
		}
		select {
		case <-ctx.Done():
		case <-time.After(retry):
		}
	}
}

// Err is why addresses are not announced; nil: they are.
func (a *Announcer) Err() error {
	if err := a.failure.Load(); err != nil {
		return *err
	}
	if err := a.unwritten.Load(); err != nil {
		return *err
	}
	return nil
}

// serve answers on the device that has this peer's address and on those of its other LANs, as long as that works and
// they are the same.
func (a *Announcer) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deaf, err := watchDevices(ctx, a.kick)
	if err != nil {
		return err
	}
	address := a.cfg.Address()
	sockets, err := a.open(address)
	if err != nil {
		return err
	}
	a.failure.Store(nil)
	a.mine.Store(&map[netip.Addr]bool{}) // all is new to a new device
	ended := make(chan error, len(sockets.responders)+1)
	var answering sync.WaitGroup
	for at := range sockets.responders {
		answering.Go(func() { ended <- sockets.answer(at, func(addr netip.Addr) bool { return (*a.mine.Load())[addr] }) })
	}
	answering.Go(func() { a.keepProbing(ctx, sockets) })
	answering.Go(func() { a.keepProbingPorts(ctx, sockets) })
	answering.Go(func() {
		select {
		case <-deaf:
			ended <- errMoved
		case <-ctx.Done():
		}
	})
	err = a.loop(ctx, address, sockets, ended)
	cancel()
	if cerr := sockets.close(); cerr != nil {
		err = errors.Join(err, fmt.Errorf("close packet socket: %w", cerr))
	}
	answering.Wait()
	return err
}

// open finds the devices to answer on, opens them, and has the other peers told.
func (a *Announcer) open(address netip.Addr) (*devices, error) {
	link, err := overlay.LinkOf(address)
	if err != nil {
		return nil, err
	}
	if link.Attrs().Flags&net.FlagUp == 0 {
		return nil, fmt.Errorf("device %s is down", link.Attrs().Name)
	}
	lans, err := a.otherLANs(link)
	if err != nil {
		return nil, err
	}
	families := a.cfg.Families
	if a.cfg.Ours == nil && !ethernet(link) {
		families = nil // a peer behind a VPN leaves the site's address to the others
	}
	sockets, err := open(link, lans, families)
	var networks []netip.Prefix
	if err == nil {
		networks = sockets.networks()
		if a.cfg.SetMedium != nil {
			a.cfg.SetMedium(sockets.medium())
		}
	}
	a.networks.Store(&networks)
	signal(a.untold)
	return sockets, err
}

func (a *Announcer) kick() { signal(a.dirty) }

// loop keeps what is answered for current until ctx ends, this peer's address or LANs are others
// (errMoved), or a responder has ended, whose error it returns.
func (a *Announcer) loop(ctx context.Context, address netip.Addr, sockets *devices, ended <-chan error) error {
	a.kick()
	var again, due, vacant <-chan time.Time
	var last time.Time
	left, pause := 0, between
	disputed := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-ended:
			return cmp.Or(err, errEnded)
		case <-a.cfg.Changed:
			if a.cfg.Address() != address {
				return errMoved
			}
			// Who was cut off has answered for everything meanwhile; so may somebody now.
			disputed = true
		case <-a.dirty:
			if due == nil {
				due = time.After(max(settle, pace-time.Since(last)))
			}
			continue
		case <-due:
		case <-vacant:
		case <-again:
			left--
			a.announce(sockets, *a.mine.Load())
			if again, pause = nil, 2*pause; left > 0 {
				again = time.After(pause)
			}
			continue
		}
		due, last = nil, time.Now()
		come, err := a.update(ctx, sockets)
		if errors.Is(err, errMoved) {
			return err
		}
		if err != nil {
			a.cfg.Log.Error("addresses to announce are not known", "err", err)
			continue
		}
		if mine := *a.mine.Load(); (come || disputed) && len(mine) > 0 {
			a.announce(sockets, mine)
			left, pause = repeats, between
			again = time.After(pause)
		}
		disputed = false
		if vacant = nil; len(a.claimant.rivals) > 0 {
			vacant = time.After(vacancyEvery)
		}
	}
}

// errMoved: the devices to answer on have to be looked for anew.
var errMoved = errors.New("this peer has other addresses or devices")

// errEnded cannot be: a responder ends without an error only when it is closed.
var errEnded = errors.New("answering has ended")

// update elects anew, and tells whether an address has come to this peer. errMoved: it has other LANs.
func (a *Announcer) update(ctx context.Context, sockets *devices) (come bool, err error) {
	if lans, err := a.otherLANs(sockets.main); err != nil || !slices.Equal(lans, sockets.lans) {
		return false, cmp.Or(err, errMoved)
	}
	if sockets.replaced(a.cfg.Address()) {
		return false, errMoved
	}
	was := *a.mine.Load()
	d, err := a.elect(sockets.networks())
	if err != nil {
		return false, err
	}
	a.failure.Store(nil)
	a.claimSite(ctx, sockets, d)
	a.watch(sockets, d.watched)
	mine := d.mine
	for _, addr := range slices.SortedFunc(maps.Keys(mine), netip.Addr.Compare) {
		if sockets.responders[sockets.placeOf(addr)] == nil {
			err := fmt.Errorf("%s is in no network of this machine, and its device %s is not Ethernet", addr, sockets.main.Attrs().Name)
			a.failure.Store(&err)
			delete(mine, addr)
		}
	}
	addrs := slices.SortedFunc(maps.Keys(mine), netip.Addr.Compare)
	if err := sockets.listen(addrs); err != nil {
		a.cfg.Log.Error("not every question for an address is heard", "err", err)
	}
	a.mine.Store(&mine)
	for _, addr := range addrs {
		if !was[addr] {
			a.cfg.Log.Info("answering for an address", "address", addr)
			come = true
		}
	}
	for _, addr := range slices.SortedFunc(maps.Keys(was), netip.Addr.Compare) {
		if !mine[addr] {
			a.cfg.Log.Info("no longer answering for an address", "address", addr)
		}
	}
	return come, nil
}

func (a *Announcer) announce(sockets *devices, addrs map[netip.Addr]bool) {
	for addr := range addrs {
		if err := sockets.responders[sockets.placeOf(addr)].announce(addr); err != nil {
			a.cfg.Log.Warn("address could not be announced", "address", addr, "err", err)
		}
	}
}
