// Package halfdead shows on real peers that a machine which fails in part is handled as a dead one. How fast is for
// `make bench BENCH=halfdead`.
package halfdead

import (
	"errors"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The client is answered again while the fault lasts, status names the cause, and there is one writer at a time.
func TestHalfDead(t *testing.T) {
	site, err := halfdead.Deploy(t.Context(), labtest.Start(t, "halfdead", halfdead.Options()))
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range halfdead.Rows() {
		if testing.Short() && row.String() != "disk-read-only/leader" {
			continue
		}
		if !t.Run(row.String(), func(t *testing.T) { try(t, site, row) }) {
			return // the lab's logs end with the failure
		}
	}
}

func try(t *testing.T, site *halfdead.Site, row halfdead.Row) {
	o, err := site.Try(t.Context(), row, 3*time.Minute)
	if o == nil {
		t.Fatal(err)
	}
	for _, violation := range o.Violations {
		labtest.Lost(t, "%s", violation)
	}
	if err := errors.Join(o.Unanswered, o.Unnamed, err); err != nil {
		t.Fatal(err)
	}
	t.Logf("answered after %.1f s; after %.1f s status said: %s", o.Answered.Seconds(), o.Named.Seconds(), o.Line)
}
