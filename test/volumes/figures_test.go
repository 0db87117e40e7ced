package volumes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// figures are what all walks of a run have measured, by the kind of step.
type figures struct {
	mu   sync.Mutex
	rows map[string]*row
}

type row struct {
	losses, pauses, failovers []time.Duration
}

func (f *figures) note(kind string, change func(*row)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.rows[kind] == nil {
		f.rows[kind] = &row{}
	}
	change(f.rows[kind])
}

// step notes what a step has lost, and for how long nothing was acknowledged.
func (f *figures) step(kind string, lost []ledger.Loss, pause time.Duration) {
	f.note(kind, func(r *row) {
		r.pauses = append(r.pauses, pause)
		for _, loss := range lost {
			r.losses = append(r.losses, loss.Span())
		}
	})
}

// failover notes the time from a fault to the first acknowledgement of the next pod.
func (f *figures) failover(kind string, took time.Duration) {
	f.note(kind, func(r *row) { r.failovers = append(r.failovers, took) })
}

func (f *figures) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "STEP (seconds: median / worst)\tTIMES\tLOSS\tFAILOVER\tNO WRITES")
	for _, kind := range slices.Sorted(maps.Keys(f.rows)) {
		r := f.rows[kind]
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\n", kind, len(r.pauses), spread(r.losses), spread(r.failovers), spread(r.pauses))
	}
	_ = w.Flush() // a strings.Builder takes all
	return text.String()
}

func spread(all []time.Duration) string {
	if len(all) == 0 {
		return "-"
	}
	slices.Sort(all)
	return fmt.Sprintf("%.1f / %.1f", all[len(all)/2].Seconds(), all[len(all)-1].Seconds())
}
