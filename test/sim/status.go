package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// noticed is how long `status` may take to tell of a fault. Some problems are hidden for half a minute, while they may
// pass by themselves.
const noticed = 50 * time.Second

// CheckStatus fails if what a peer's `status` says is false: "Nothing is wrong" while something has been, or problems
// that do not name a fault which the peer can know of.
func (p *Peer) CheckStatus() {
	s, asked := p.site, time.Now()
	status, err := p.Status()
	if !p.Serves() {
		return
	} else if err != nil {
		s.Fatalf("%s has no status: %v", p.Name, err)
	}
	since := asked.Add(-noticed)
	if wrong := s.wrongSince(since); len(status.Problems) == 0 && wrong != "" {
		s.Fatalf("%s says that nothing is wrong, but %s. Its remarks are:\n%s", p.Name, wrong, list(status.Remarks))
	}
	changed := s.faults.where(func(f fault) bool { return f.began.After(since) || f.end.After(since) })
	if !status.Quorum || len(changed) > 0 {
		return
	}
	for _, f := range s.faults.where(fault.lasts) {
		if !s.Peer(f.machine).names(f.kind, slices.Concat(status.Problems, status.Remarks)) {
			s.Fatalf("%s does not tell what is wrong with %s: %s. It says:\n%s%s", p.Name, f.machine, f.kind, list(status.Problems),
				list(status.Remarks))
		}
	}
}

// wrongSince says what has been wrong all the time since a moment; "": nothing.
func (s *Site) wrongSince(since time.Time) string {
	// A cut link can be noticed only while the peers at both its ends run.
	returned := len(s.faults.where(func(f fault) bool { return f.end.After(since) })) > 0
	for _, f := range s.faults.where(func(f fault) bool { return f.lasts() && f.began.Before(since) && f.kind != slow && f.kind != noPool }) {
		if f.kind != unlinked || !returned {
			return fmt.Sprintf("with %s, %s since %s", f.machine, f.kind, s.clock(f.began))
		}
	}
	if len(s.faults.where(func(f fault) bool { return f.during(since, time.Now()) })) > 0 {
		return "" // what follows from it may still be hidden
	}
	for _, j := range s.records.copies() {
		if _, last := s.Writer(j.claim); last.Before(since) && !last.IsZero() {
			return fmt.Sprintf("the pod of %s has not written since %s", j.claim, s.clock(last))
		}
		for _, l := range s.records.undiscarded(j) {
			if l.found.Before(since) {
				return fmt.Sprintf("%s has writes to %s that a failover has lost, and nobody has decided on them",
					l.writes[0].machine, j.claim)
			}
		}
	}
	return ""
}

// names tells whether some problems name a fault of the peer. Of a peer that is out of reach, that is all there is to know.
func (p *Peer) names(k kind, problems []adminwire.Problem) bool {
	words := map[kind][]string{diskFull: {"disk"}, noEngine: {"Podman"}}[k]
	if p.has(stopped, shutDown, crashed, stalled, powerless, blackout, unplugged, unlinked) {
		words = nil
	}
	return k == slow || k == unlinked || k == noPool || slices.ContainsFunc(problems, func(problem adminwire.Problem) bool {
		lacks := func(word string) bool { return !strings.Contains(problem.What+problem.Story, word) }
		return !lacks(p.Name) && !slices.ContainsFunc(words, lacks)
	})
}
