package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/network/lanlink"
)

const (
	// lanTick is how soon an interface that is down is noticed, or that an address has come to this peer.
	lanTick = time.Second
	// lanCheckEvery is how often the LAN is asked while all is well, as for the addresses of Services.
	lanCheckEvery = 20 * time.Second
	// lanAnnouncements are sent a tick apart, since a frame is lost easily.
	lanAnnouncements = 3
	// maxWitnesses bounds the peers that one check asks for.
	maxWitnesses = 4
)

// lanPod is a pod with interfaces on LANs. Between start and release, it belongs to its goroutine.
type lanPod struct {
	net  *Network
	uid  string
	ns   *lanlink.Namespace
	veth veth
	// sandbox tells whether its process still runs.
	sandbox func() bool
	links   []*lanlink.Link
	routes  []podRoute // as they were last set
	fault   atomic.Pointer[podoptions.LANFault]
	end     func() // nil: it has not been started
}

// sandboxOf watches the process that holds a pod's namespace. A thread of this daemon stands in for a file, which
// does not end by itself.
func sandboxOf(pid int) func() bool {
	if _, err := os.Stat(fmt.Sprint("/proc/self/task/", pid)); err == nil {
		return func() bool { return true }
	}
	path := fmt.Sprintf("/proc/%d/ns/net", pid)
	was, _ := os.Stat(path)
	return func() bool {
		is, err := os.Stat(path)
		return err == nil && os.SameFile(was, is)
	}
}

func (p *lanPod) plug(ctx context.Context, lans []podoptions.LAN) error {
	devices, err := p.net.LANDevices()
	if err != nil {
		return err
	}
	for _, lan := range lans {
		if err := p.net.checkNotOwn(lan); err != nil {
			return err
		}
		link, err := lanlink.Plug(ctx, p.ns, lan, devices)
		if err != nil {
			return err
		}
		p.links = append(p.links, link)
	}
	return nil
}

func (p *lanPod) unplug(ctx context.Context) error {
	return errors.Join(p.ns.Unplug(), p.net.setShortcuts(ctx, p.veth, nil))
}

// release ends the goroutine, and closes what is open. With remove, the addresses no longer answer; if that fails, it
// may be called again.
func (p *lanPod) release(ctx context.Context, remove bool) error {
	if p.end != nil {
		p.end()
	}
	if remove {
		if err := p.unplug(ctx); err != nil {
			return err
		}
	}
	err := p.ns.Close()
	for _, link := range p.links {
		err = errors.Join(err, link.Close())
	}
	if err != nil {
		p.net.log.Warn("let go of a pod's interfaces", "pod", p.uid, "err", err)
	}
	return nil
}

func (p *lanPod) start() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	p.end = func() { cancel(); <-done }
	go func() {
		defer close(done)
		p.keep(ctx)
	}()
}

// keep follows the machine's addresses and checks the interfaces, until ctx or the sandbox ends.
func (p *lanPod) keep(ctx context.Context) {
	var check lanCheck
	logged := ""
	for tick := 1; backoff.Sleep(ctx, lanTick); tick++ {
		var err error
		switch {
		case !p.sandbox(): // the namespace is kept open, and the fence would not find it
			p.fault.Store(nil)
			if err = p.unplug(ctx); err == nil {
				return
			}
		case slices.ContainsFunc(p.links, func(l *lanlink.Link) bool { return !l.Up() }):
			if err = p.net.setShortcuts(ctx, p.veth, nil); p.net.cfg.LANs.Down != nil {
				p.net.cfg.LANs.Down(p.uid)
			}
		case tick < lanAnnouncements:
			err = p.announce()
		default:
			err = errors.Join(p.route(ctx), p.check(ctx, &check))
		}
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			p.net.log.Warn("keep a pod's address on the LAN", "pod", p.uid, "err", err)
		}
		logged = fmt.Sprint(err)
	}
}

func (p *lanPod) announce() (err error) {
	for _, link := range p.links {
		err = errors.Join(err, link.Announce())
	}
	return err
}

// lanCheck is what one check leaves to the next.
type lanCheck struct {
	due    time.Time
	failed bool
}

// check asks the LANs if it is time. A fault counts when the next check, which follows at once, finds one too.
func (p *lanPod) check(ctx context.Context, last *lanCheck) error {
	if time.Now().Before(last.due) {
		return nil
	}
	last.due = time.Now().Add(lanCheckEvery)
	var first *podoptions.LANFault
	for _, link := range p.links {
		machine, err := p.machine(link)
		if err != nil {
			return err
		}
		witnesses := slices.DeleteFunc(slices.Concat(link.Gateways, p.net.peersIn(link.IPv4())),
			func(addr netip.Addr) bool { return slices.Contains(machine, addr) })
		fault, err := link.Check(ctx, witnesses)
		if own, is := errors.AsType[*podoptions.LANFault](p.net.checkNotOwn(link.LAN)); is {
			fault = own
		}
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		first = cmp.Or(first, fault)
	}
	if first != nil && !last.failed {
		last.due = time.Time{}
	} else {
		p.fault.Store(first)
	}
	last.failed = first != nil
	return nil
}

// peersIn returns the addresses of some other peers that live in a subnet.
func (n *Network) peersIn(subnet netip.Prefix) (some []netip.Addr) {
	if peers := n.probed.Load(); peers != nil {
		for _, peer := range *peers {
			if peer.Alive && subnet.Contains(peer.Endpoint) && len(some) < maxWitnesses {
				some = append(some, peer.Endpoint)
			}
		}
	}
	return some
}
