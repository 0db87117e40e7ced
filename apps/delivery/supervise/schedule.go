package supervise

import (
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

const (
	// maxRuns bounds the memory on a small leader. Sources outside kube-system never take the last of them, and those of
	// one such namespace take turns.
	maxRuns = 3
	// A run gives way to a Source that has been due for maxWait, if it has lasted for minTurn and changes nothing yet.
	// Its next turn is twice as long, so that it ends at last.
	maxWait, minTurn, maxTurn = time.Minute, 2 * time.Minute, time.Hour
	// staleAfter is how long a run that changes nothing yet may go on with a spec that was edited since it began.
	staleAfter = 30 * time.Second
)

// turn is what the schedule knows of a Source.
type turn struct {
	namespace string
	due       time.Time
	began     time.Time // zero: it does not run
	ending    bool      // its run was told to end
	updating  bool      // it has begun to change the cluster
	edited    bool      // its spec is another than when the run began
	gaveWay   int       // runs in a row that were ended for others
}

func (t *turn) runs() bool { return !t.began.IsZero() }

// schedule returns the indexes of the turns to begin now, and of the runs to end. Those that were due first go first.
func schedule(turns []turn, now time.Time) (begin, end []int) {
	turns = slices.Clone(turns)
	var due []int
	for i, t := range turns {
		switch {
		case !t.runs() && !t.due.After(now):
			due = append(due, i)
		case t.runs() && t.edited && !t.updating && !t.ending && now.Sub(t.began) >= staleAfter:
			end, turns[i].ending = append(end, i), true
		}
	}
	slices.SortStableFunc(due, func(a, b int) int { return turns[a].due.Compare(turns[b].due) })
	for _, i := range due {
		if fits(turns, i, -1) {
			begin, turns[i].began = append(begin, i), now
		} else if other := givesWay(turns, i, now); other >= 0 {
			end, turns[other].ending = append(end, other), true
		}
	}
	return begin, end
}

// fits tells whether turn i may begin, if the run without is not counted.
func fits(turns []turn, i, without int) bool {
	var all, tenants, neighbours int
	for j, t := range turns {
		if !t.runs() || j == without {
			continue
		}
		if all++; t.namespace != delivery.SiteNamespace {
			tenants++
		}
		if t.namespace == turns[i].namespace {
			neighbours++
		}
	}
	return all < maxRuns && (turns[i].namespace == delivery.SiteNamespace || tenants < maxRuns-1 && neighbours == 0)
}

// givesWay returns the oldest run that has to end for turn i, or -1. Only one ends at a time.
func givesWay(turns []turn, i int, now time.Time) int {
	if now.Sub(turns[i].due) < maxWait || slices.ContainsFunc(turns, func(t turn) bool { return t.ending }) {
		return -1
	}
	oldest := -1
	for j, t := range turns {
		over := t.runs() && !t.updating && now.Sub(t.began) >= backoff.Delay(t.gaveWay, minTurn, maxTurn)
		if over && fits(turns, i, j) && (oldest < 0 || t.began.Before(turns[oldest].began)) {
			oldest = j
		}
	}
	return oldest
}

// recheck is how often the schedule is made while a run may have to end.
const recheck = 5 * time.Second

// nextLook is how long nothing can change by time alone, after what [schedule] has returned was done.
func nextLook(turns []turn, now time.Time) time.Duration {
	wait := 24 * time.Hour
	for _, t := range turns {
		if !t.runs() && t.due.After(now) {
			wait = min(wait, t.due.Sub(now))
		} else if !t.runs() || t.edited {
			wait = min(wait, recheck)
		}
	}
	return wait
}
