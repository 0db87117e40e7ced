package compose

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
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
	const site = "10.77.0.150"
	client, err := cluster.Host(lab.Client)
	if err != nil {
		t.Fatal(err)
	}
	contains(t, cluster.Refused(t, "h1", "rookery", "settings", "set", "site-address="+client.IP), "MAC address")
	cluster.Sh(t, "h1", "rookery settings set site-address="+site) // the tests after this one run with it
	contains(t, cluster.Refused(t, "h1", "sh", "-c", `echo '{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "api"},
		"spec": {"externalIPs": ["`+site+`"], "ports": [{"port": 6443}]}}' | rookery create --dry-run=server -f -`), "reserved")

	// All of it begins on the peer that holds the address.
	var holder string
	var others []string
	labtest.Eventually(t, labtest.Patience, func() error {
		var status struct {
			Addresses []struct {
				Holder  string
				Standby []string
			}
		}
		err := cluster.JSON(t.Context(), &status, "h1", "rookery", "status", "-o", "json")
		if err != nil || len(status.Addresses) != 1 || len(status.Addresses[0].Standby) != 2 {
			return errors.Join(err, fmt.Errorf("the site's addresses are %+v", status.Addresses))
		}
		holder, others = status.Addresses[0].Holder, status.Addresses[0].Standby
		return nil
	})
	survivor := others[0]
	cluster.Sh(t, survivor, "rookery cordon "+strings.Join(others, " "))
	p := newProject(t, "notes", map[string]string{"compose.yaml": notes.File})
	p.host = survivor
	out, err := p.run(t.Context(), "up", "-d", "--wait")
	cluster.Sh(t, survivor, "rookery uncordon "+strings.Join(others, " "))
	if err != nil {
		t.Fatal(err)
	}
	contains(t, out, "answers at "+site+":2283")
	answers := func(note, want string) {
		t.Helper()
		defer labtest.NoRetry(t)
		var got string
		labtest.Eventually(t, labtest.Patience, func() (err error) {
			got, err = notes.AskAt(t.Context(), cluster.Lab, site, note)
			return err
		})
		if got != want {
			labtest.Lost(t, "%s answers %q, want %q", site, got, want)
		}
	}
	answers("", "0\n")
	answers("first", "first\n1\n")
	written := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(t.Context(), survivor, "notes")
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

	if err := cluster.Crash(t.Context(), holder); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := cluster.Start(t.Context(), holder); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
	}()
	answers("", "first\n1\n")
	answers("second", "first\nsecond\n2\n")

	// `up` changes nothing while the machine is away.
	const generations = "rookery -n notes get deployments -o jsonpath={.items[*].metadata.generation}"
	before := cluster.Sh(t, survivor, generations)
	p.must("up", "-d", "--wait")
	if after := cluster.Sh(t, survivor, generations); after != before {
		t.Errorf("a second up changed the generations from %s to %s", before, after)
	}
}
