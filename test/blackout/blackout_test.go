package blackout

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestPowerCutCostsNothing starts the primary only when the others have waited for longer than a failover takes.
func TestPowerCutCostsNothing(t *testing.T) {
	s := newSite(t)
	s.copied(t)
	s.cutPower(t)
	s.start(t, "h2", "h3")
	s.awaitCountdown(t, "h2", 4*time.Minute+40*time.Second)
	labtest.Shows(t, s.Lab, labtest.Patience, "h3", "rookery volumes", "before it fails over")
	s.start(t, "h1")
	s.costNothing(t, "h1")
}

func (s *site) start(t *testing.T, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		must(t, s.Start(t.Context(), host))
	}
}

// awaitCountdown waits until `rookery status` says that the volume waits for no more than a time.
func (s *site) awaitCountdown(t *testing.T, host string, most time.Duration) {
	t.Helper()
	countdown := regexp.MustCompile(`waits up to (\w+) more`)
	var out string
	labtest.Eventually(t, labtest.Patience, func() (err error) {
		s.keptAll(t)
		out, err = s.Run(t.Context(), host, "rookery", "status")
		if m := countdown.FindStringSubmatch(out); m != nil && strings.Contains(out, "rookery volumes promote shop/data") {
			if left, err := time.ParseDuration(m[1]); err == nil && left <= most {
				return nil
			}
		}
		return fmt.Errorf("status does not count down to %v (%v):\n%s", most, err, out)
	})
	t.Log(out)
}

// costNothing checks the site once all peers have started.
func (s *site) costNothing(t *testing.T, primary string) {
	t.Helper()
	labtest.Eventually(t, labtest.Patience, func() error { return s.started("db") })
	s.keptAll(t)
	s.inOrder(t)
	s.AllReady(t, labtest.Patience)
	if now := s.copied(t); now != primary {
		t.Errorf("the volume has gone from %s to %s", primary, now)
	}
	s.inOrder(t) // and none has started again
	kept, err := s.Kept(t.Context(), "h1", "shop")
	if must(t, err); len(kept) > 0 {
		labtest.Lost(t, "there is kept data: %+v", kept)
	}
}
