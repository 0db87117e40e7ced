package announce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const (
	// probeSoon is the pause between rounds while a port is new or has begun to fail.
	probeSoon = 5 * time.Second
	// silentPatience outlasts a failover, and refusedPatience the start of a slow application without a health check.
	silentPatience, refusedPatience = 20 * time.Second, 3 * time.Minute
	// unusedEvery is the pause for a port that has never accepted, whose firewall may log each probe.
	unusedEvery = 10 * time.Minute
	// rememberFor is how long a port is expected to answer again while it has no ready pod.
	rememberFor = time.Hour
)

// portWatch tries the ports of other peers' addresses, and the LAN's router, as a client would. A port counts only once
// it has accepted: many are published and never used, or are closed to this peer on purpose.
type portWatch struct {
	report atomic.Pointer[sitewire.Report] // with Ports, and the Probes of routers; nil: none is known
	// These belong to the goroutine that probes.
	ports   map[netip.AddrPort]*portState
	routers map[netip.Addr]int // the rounds in a row that each has missed
}

type portState struct {
	sitewire.Port
	worked bool      // it has accepted once
	since  time.Time // of this outcome, with this holder and server
	probed time.Time
}

// lost tells a port that has worked, and has now failed for long enough.
func (s *portState) lost() bool {
	patience := map[sitewire.Outcome]time.Duration{sitewire.Silent: silentPatience, sitewire.Refused: refusedPatience}
	return s.worked && s.Outcome != sitewire.Accepted && s.probed.Sub(s.since) >= patience[s.Outcome]
}

// keepProbingPorts runs until ctx ends.
func (a *Announcer) keepProbingPorts(ctx context.Context, sockets *devices) {
	w, logged := &a.portWatch, ""
	defer w.report.Store(nil)
	var due time.Time
	for backoff.Sleep(ctx, tick.Next(probeSoon)) {
		if changed := a.newPorts.Swap(false); time.Now().Before(due) && !changed {
			continue
		}
		probed, routers, err := sockets.probePorts(ctx, w.due(time.Now(), a.promised(a.reach.watching())))
		if ctx.Err() != nil {
			return
		}
		if err != nil && err.Error() != logged {
			a.cfg.Log.Warn("ports could not be probed", "err", err)
		}
		logged, due = fmt.Sprint(err), time.Now()
		if settled := w.note(due, probed, routers); settled {
			due = due.Add(probeEvery - probeSoon)
		}
	}
}

// due leaves out the ports that have never accepted, if nothing about them has changed and they were tried lately.
func (w *portWatch) due(now time.Time, ports []sitewire.Port) []sitewire.Port {
	return slices.DeleteFunc(ports, func(p sitewire.Port) bool {
		s := w.ports[p.Address]
		return s != nil && !s.worked && s.Server == p.Server && s.probed.Sub(s.since) >= refusedPatience && now.Sub(s.probed) < unusedEvery
	})
}

// note records a round, and tells whether the next one can wait. routers are true if they have answered.
func (w *portWatch) note(now time.Time, probed []sitewire.Port, routers map[netip.Addr]bool) (settled bool) {
	if w.ports == nil {
		w.ports = map[netip.AddrPort]*portState{}
	}
	var report sitewire.Report
	settled = true
	for _, p := range probed {
		s := w.ports[p.Address]
		if s == nil || s.Server.Namespace != p.Server.Namespace || s.Server.Name != p.Server.Name {
			s = &portState{}
			w.ports[p.Address] = s
		}
		if s.Port != p || s.worked && now.Sub(s.probed) > 2*probeEvery { // it was not ready meanwhile
			s.Port, s.since = p, now
		}
		s.probed, s.worked = now, s.worked || p.Outcome == sitewire.Accepted
		if p.Outcome == sitewire.Accepted || s.lost() {
			report.Ports = append(report.Ports, p)
		} else if now.Sub(s.since) < silentPatience {
			settled = false
		}
	}
	maps.DeleteFunc(w.ports, func(_ netip.AddrPort, s *portState) bool { return now.Sub(s.probed) > rememberFor })
	missed := map[netip.Addr]int{}
	for _, router := range slices.SortedFunc(maps.Keys(routers), netip.Addr.Compare) {
		if !routers[router] {
			missed[router] = w.routers[router] + 1
		}
		if routers[router] || missed[router] > silentAfter {
			report.Probes = append(report.Probes, sitewire.Probe{Address: router, Answered: routers[router]})
		} else {
			settled = false
		}
	}
	w.routers = missed
	w.report.Store(&report)
	return settled
}

// probePorts returns the ports with their outcomes, without those whose address does not answer, and which of the
// devices' routers answer.
func (d *devices) probePorts(ctx context.Context, ports []sitewire.Port) (probed []sitewire.Port, routers map[netip.Addr]bool, err error) {
	routers = map[netip.Addr]bool{}
	for at, r := range d.responders {
		if a, is := r.(*arp); is {
			of := slices.DeleteFunc(slices.Clone(ports), func(p sitewire.Port) bool { return d.placeOf(p.Address.Addr()) != at })
			some, failed := a.probePorts(ctx, of, routers)
			probed, err = append(probed, some...), errors.Join(err, failed)
		}
	}
	return probed, routers, err
}

func (a *arp) probePorts(ctx context.Context, ports []sitewire.Port, routers map[netip.Addr]bool) ([]sitewire.Port, error) {
	link, err := netlink.LinkByIndex(a.index)
	if err != nil {
		return nil, fmt.Errorf("find device %d: %w", a.index, err)
	}
	device, err := describe(link)
	if err != nil {
		return nil, err
	}
	asked := slices.Clone(device.Gateways)
	for _, p := range ports {
		asked = append(asked, p.Address.Addr())
	}
	from, err := sourceFor(link, asked)
	if err != nil || !from.IsValid() {
		return nil, err
	}
	asked = slices.DeleteFunc(slices.Compact(asked), func(addr netip.Addr) bool { return !from.Contains(addr) })
	macs, err := Resolve(ctx, link, from.Addr(), asked) // a probe could make a router that boots give up its address
	if err != nil {
		return nil, err
	}
	for _, router := range device.Gateways {
		if from.Contains(router) {
			routers[router] = macs[router] != nil
		}
	}
	ports = slices.DeleteFunc(ports, func(p sitewire.Port) bool { return macs[p.Address.Addr()] == nil })
	if len(ports) == 0 {
		return nil, nil
	}
	var targets []netip.AddrPort
	for _, p := range ports {
		targets = append(targets, p.Address)
	}
	outcomes, err := synProber{device: a.index, mac: a.mac, from: from.Addr()}.probe(ctx, targets, macs)
	if err != nil {
		return nil, err
	}
	for i, p := range ports {
		ports[i].Outcome = outcomes[p.Address]
	}
	return ports, nil
}

// sourceFor returns the first of a device's IPv4 addresses that has one of the others in its subnet; zero: none has.
func sourceFor(link netlink.Link, others []netip.Addr) (netip.Prefix, error) {
	addrs, err := overlay.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_V4) })
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("list addresses of device %s: %w", link.Attrs().Name, err)
	}
	for _, a := range addrs {
		if own, _ := netip.AddrFromSlice(a.IP.To4()); slices.ContainsFunc(others, networkOf(a).Contains) {
			return netip.PrefixFrom(own, networkOf(a).Bits()), nil
		}
	}
	return netip.Prefix{}, nil
}
