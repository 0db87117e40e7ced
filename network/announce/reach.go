package announce

import (
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

// silentAfter is how many rounds of probes in a row one holder must miss. One may fall into a failover or a restart.
const silentAfter = 2

// reach is what this peer finds of the LAN, as a client there would: its networks, and whether other peers' addresses
// answer.
type reach struct {
	mu      sync.Mutex
	known   bool
	lans    []netip.Prefix
	watches map[netip.Addr]watch
}

// watch is the probing of one holder of an address.
type watch struct {
	holder   string
	answered bool // the last round
	missed   int  // rounds in a row
}

// Report is nil while this peer cannot answer for addresses, or has not begun to. It does not block.
func (a *Announcer) Report() *sitewire.Report {
	r := &a.reach
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.known {
		return nil
	}
	report := &sitewire.Report{LANs: r.lans, Held: slices.SortedFunc(maps.Keys(*a.mine.Load()), netip.Addr.Compare)}
	for _, addr := range slices.SortedFunc(maps.Keys(r.watches), netip.Addr.Compare) {
		if w := r.watches[addr]; w.answered || w.missed >= silentAfter {
			report.Probes = append(report.Probes, sitewire.Probe{Address: addr, Holder: w.holder, Answered: w.answered})
		}
	}
	if more := a.portWatch.report.Load(); more != nil {
		report.Probes, report.Ports = append(report.Probes, more.Probes...), more.Ports
	}
	return report
}

// watch reads this peer's networks anew, and has those of the addresses probed that are in one.
func (a *Announcer) watch(sockets *devices, holders map[netip.Addr]string) {
	lans, err := sockets.onLink()
	if err != nil {
		a.cfg.Log.Warn("the networks of this peer's LANs are not known", "err", err)
		a.reach.forget()
		return
	}
	maps.DeleteFunc(holders, func(addr netip.Addr, _ string) bool {
		return sockets.responders[sockets.placeOf(addr)] == nil ||
			!slices.ContainsFunc(lans, func(n netip.Prefix) bool { return n.Contains(addr) })
	})
	a.reach.set(lans, holders)
}

// onLink are the networks that the devices lead to without a router, sorted.
func (d *devices) onLink() ([]netip.Prefix, error) {
	indexes := map[int]bool{}
	for at := range d.responders {
		indexes[at.device] = true
	}
	var all []netip.Prefix
	for device := range indexes {
		networks, err := networksOn(device)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(networks, func(n netip.Prefix) bool { return !n.Addr().IsGlobalUnicast() })...)
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	return slices.Compact(all), nil
}

// set keeps the results of the addresses that have the same holder as before.
func (r *reach) set(lans []netip.Prefix, holders map[netip.Addr]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	watches := map[netip.Addr]watch{}
	for addr, holder := range holders {
		if watches[addr] = r.watches[addr]; watches[addr].holder != holder {
			watches[addr] = watch{holder: holder}
		}
	}
	r.known, r.lans, r.watches = true, lans, watches
}

func (r *reach) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known, r.lans, r.watches = false, nil, nil
}

// watching returns the addresses to probe, with their holders.
func (r *reach) watching() map[netip.Addr]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	holders := map[netip.Addr]string{}
	for addr, w := range r.watches {
		holders[addr] = w.holder
	}
	return holders
}

// note records a round of probes, except for the addresses that have moved meanwhile.
func (r *reach) note(probed map[netip.Addr]string, found rivals) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for addr, holder := range probed {
		switch w := r.watches[addr]; {
		case w.holder != holder:
		case found[addr] != nil:
			r.watches[addr] = watch{holder: holder, answered: true}
		default:
			r.watches[addr] = watch{holder: holder, missed: w.missed + 1}
		}
	}
}
