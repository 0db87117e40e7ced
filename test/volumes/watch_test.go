package volumes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

const (
	// listedGrace is how long status may be silent about what `rookery volumes` lists: the two are asked apart.
	listedGrace = 5 * time.Second
	// ordinaryGrace is how long a pod may take to start, or a first copy, before status has to say so.
	ordinaryGrace = 30 * time.Second
)

// risk is something that status has to report once it has lasted for its grace.
type risk struct {
	what  string
	grace time.Duration
}

// watchStatus fails the test if status says that nothing is wrong during a risk, until the returned function is called.
// Kept changes do not count as saying something.
func (r *trial) watchStatus() (end func()) {
	ending, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		var silent map[risk]time.Time
		for {
			select {
			case <-ending:
				return
			case <-time.After(2 * time.Second):
				silent = r.unreported(silent)
				r.checkOutage()
			}
		}
	}()
	return func() { close(ending); <-ended }
}

// unreported are the risks about which status is silent now, and since when it has been.
func (r *trial) unreported(before map[risk]time.Time) map[risk]time.Time {
	risks := r.risks()
	if len(risks) == 0 {
		return nil
	}
	if s, err := r.status(); err != nil || len(s.Troubles()) > 0 {
		return nil
	}
	silent := map[risk]time.Time{}
	for _, k := range risks {
		since, known := before[k]
		if !known {
			since = time.Now()
		}
		if silent[k] = since; time.Since(since) > k.grace {
			r.violated("status said that nothing is wrong for more than %s while %s", k.grace, k.what)
		}
	}
	return silent
}

func (r *trial) risks() (risks []risk) {
	j, err := r.ledger.Read()
	if err != nil {
		r.violated("%v", err)
		return nil
	}
	writes := j.Last().WroteAfter(ledger.Now() - 2*time.Second)
	if !writes && !r.isStopped() {
		risks = append(risks, risk{"the pod did not run", ordinaryGrace})
	}
	all, _ := r.volumes() // a peer that does not answer claims nothing
	for _, v := range all {
		if v.Waits != "" {
			risks = append(risks, risk{v.Claim + " waited", listedGrace})
		}
		if !slices.ContainsFunc(v.Copies, func(c labtest.Copy) bool { return !c.At.IsZero() }) {
			risks = append(risks, risk{v.Claim + " had no copy", ordinaryGrace})
		}
		for _, c := range v.Copies {
			copyOf := fmt.Sprintf("the copy of %s on %s", v.Claim, c.Peer)
			if c.Outdated {
				risks = append(risks, risk{copyOf + " was outdated", listedGrace})
			}
			if writes && !c.At.IsZero() && time.Since(c.At) > bound {
				risks = append(risks, risk{copyOf + " was older than the bound", 2 * interval})
			}
		}
	}
	return risks
}

// mentions is whether a text has one of the words, in any case.
func mentions(text string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(strings.ToLower(text), word) })
}
