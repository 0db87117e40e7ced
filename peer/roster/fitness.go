package roster

import "github.com/rundigitalplatform/rookery/internal/host/fitness"

// Verdict says whether a peer can do its work. One that is dead has no fault.
func (ro *Roster) Verdict(peer string) fitness.Verdict { return fitness.Judge(ro.faults(), peer) }

// Unfit is why a peer that lives counts as dead; "": it does not.
func (ro *Roster) Unfit(peer string) (cause string) {
	if site := ro.faults(); fitness.Judge(site, peer) == fitness.Unfit {
		return site[peer].Cause
	}
	return ""
}

// Faulty tells whether a peer that lives has a fault of its disk or its state, whatever the verdict.
func (ro *Roster) Faulty(peer string) bool {
	fault := ro.faults()[peer]
	return (!fault.Over || fault.Slow || fault.Tolerated) && (fault.Ability == fitness.Disk || fault.Ability == fitness.State)
}

// Yields tells whether a peer lets its lease expire on purpose.
func (ro *Roster) Yields(peer string) bool { return ro.yields(ro.faults(), peer) }

// yields: an unfit peer does, unless the lease is all that it lacks.
func (ro *Roster) yields(site map[string]fitness.Fault, peer string) bool {
	return fitness.Judge(site, peer) == fitness.Unfit && site[peer].Ability != fitness.Lease
}

// faults are those of the living peers that run pods.
func (ro *Roster) faults() map[string]fitness.Fault {
	site := map[string]fitness.Fault{}
	for _, m := range ro.cfg.Gossip.Snapshot() {
		if !m.Witness && (m.Self || m.State.Up()) {
			site[m.Name] = m.Fault
		}
	}
	return site
}
