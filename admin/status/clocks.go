package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

const (
	// clockTolerance is how far clocks may be apart. Tokens of pods are refused where they seem to be of the future.
	clockTolerance = 10 * time.Second
	// oldest is a year in which nobody has this program yet.
	oldest = 2026
)

// clocks names those that are wrong: not as most others, or in the past.
func (f Facts) clocks() []adminwire.Problem {
	if f.Now.IsZero() {
		return nil
	}
	own := f.Status.Peer
	ahead := map[string]time.Duration{own: 0} // of this peer's clock
	all := []time.Duration{0}
	for _, peer := range f.Status.Peers {
		if other := f.Others[peer.Name]; other.Timed {
			ahead[peer.Name] = other.Ahead
			all = append(all, other.Ahead)
		}
	}
	slices.Sort(all)
	apart := all[len(all)-1] - all[0]
	if f.Now.Year() < oldest && apart <= clockTolerance {
		return []adminwire.Problem{wrongClock("cluster/clocks", fmt.Sprintf("the clock of peer %s is wrong: it is %s there", own, f.Now.Format(time.DateOnly)))}
	}
	if len(all) == 2 && apart > clockTolerance {
		what := fmt.Sprintf("the clocks of the two peers are %s apart; on %s it is %s", span(apart), own, f.Now.Format(time.DateTime))
		return []adminwire.Problem{wrongClock("cluster/clocks", what)}
	}
	var found []adminwire.Problem
	most := all[len(all)/2]
	for _, peer := range f.Status.Peers {
		off, timed := ahead[peer.Name]
		if off -= most; !timed || off.Abs() <= clockTolerance {
			continue
		}
		way := "ahead of"
		if off < 0 {
			way = "behind"
		}
		what := fmt.Sprintf("the clock of peer %s is %s %s the others: it is %s there",
			peer.Name, span(off.Abs()), way, f.Now.Add(ahead[peer.Name]).Format(time.DateTime))
		found = append(found, wrongClock(adminwire.PeerID(peer.Name, "clock"), what))
	}
	return found
}

func wrongClock(id, what string) adminwire.Problem {
	return adminwire.Problem{ID: id, What: what, Patience: busyTime,
		Do: "install chrony or systemd-timesyncd there, or set the clock with `date`; until then, tokens and users' certificates may be refused"}
}

// span is a duration as people say it.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 730*day:
		return fmt.Sprintf("%d years", d/(365*day))
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	}
	return d.Round(time.Second).String()
}
