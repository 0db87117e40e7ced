package baddays

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A peer whose clock says 1970 or 2050 is let in again after it was cut off, is needed for the quorum, and is named.
func TestWrongClock(t *testing.T) {
	labtest.Soak(t) // admin/status, cluster/identity
	shared.Begin(t)
	for _, year := range []int{1970, 2050} {
		healthy(t)
		err := shared.SkewClock("h3", time.Until(time.Date(year, 1, 2, 0, 0, 0, 0, time.UTC)))
		if errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		}
		must(t, err)
		each(t, shared.Kill, "h1", "h2")
		each(t, start, "h1")
		shows(t, "h1", fmt.Sprint("rookery label namespace default --overwrite year=", year))
		each(t, start, "h2")
		shows(t, "h1", "rookery status", "the clock of peer h3 is", fmt.Sprint("it is ", year))
		must(t, shared.SkewClock("h3", 0))
	}
	healthy(t)
}
