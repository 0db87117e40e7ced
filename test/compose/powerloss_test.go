package compose

import (
	"fmt"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/notes"
)

// TestSurvivesItsMachine is the README's promise. How long it takes is a row of `make bench`.
func TestSurvivesItsMachine(t *testing.T) {
	archives, err := notes.Images(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, archive := range archives {
		cluster.Must(t, "h1", "rookery", "image", "load", archive)
	}
	// All of it begins on h2.
	cluster.Sh(t, "h1", "rookery cordon h1 h3")
	p := newProject(t, "notes", map[string]string{"compose.yaml": notes.File})
	_, err = p.run(t.Context(), "up", "-d", "--wait")
	cluster.Sh(t, "h1", "rookery uncordon h1 h3")
	if err != nil {
		t.Fatal(err)
	}
	answers := func(host, note, want string) {
		t.Helper()
		defer labtest.NoRetry(t)
		var got string
		labtest.Eventually(t, labtest.Patience, func() (err error) {
			got, err = notes.Ask(t.Context(), cluster.Lab, host, note)
			return err
		})
		if got != want {
			labtest.Lost(t, "%s answers %q, want %q", host, got, want)
		}
	}
	answers("h1", "", "0\n")
	answers("h2", "first", "first\n1\n")
	written := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(t.Context(), "h1", "notes")
		if err == nil && len(volumes) != 2 {
			err = fmt.Errorf("the volumes are %+v, want two", volumes)
		}
		for _, v := range volumes {
			if err == nil {
				err = v.Copied(written)
			}
		}
		return err
	})

	if err := cluster.Crash(t.Context(), "h2"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := cluster.Start(t.Context(), "h2"); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
	}()
	answers("h1", "", "first\n1\n")
	answers("h3", "second", "first\nsecond\n2\n")

	// `up` changes nothing while the machine is away.
	const generations = "rookery -n notes get deployments -o jsonpath={.items[*].metadata.generation}"
	before := cluster.Sh(t, "h1", generations)
	p.must("up", "-d", "--wait")
	if after := cluster.Sh(t, "h1", generations); after != before {
		t.Errorf("a second up changed the generations from %s to %s", before, after)
	}
}
