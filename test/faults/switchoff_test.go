package faults

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The leader and a volume's primary are switched off. The third machine works alone, also after a reboot. The two make
// no cluster without it, and all is as before when they meet.
func TestTwoOfThreeAreSwitchedOff(t *testing.T) {
	labtest.Soak(t) // the tests of cluster/voters and peer/power/switchoff
	shared.Begin(t)
	discardKept(t)
	do := func(verb func(context.Context, string) error, hosts ...string) {
		t.Helper()
		for _, host := range hosts {
			if err := verb(t.Context(), host); err != nil {
				t.Fatal(err)
			}
		}
	}
	start := func(ctx context.Context, host string) error { return shared.Start(ctx, host) }
	shows := func(host, line string, want ...string) {
		t.Helper()
		took := eventually(t, patience, func() error {
			out, err := shared.Run(t.Context(), host, "sh", "-c", line)
			if err == nil && slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(out, s) }) {
				err = fmt.Errorf("on %s, %s printed %q, want %q", host, line, out, want)
			}
			return err
		})
		t.Logf("%.1f s: %s", took.Seconds(), line)
	}
	const inPod = "rookery -n hello exec ledger-0 -- "
	shared.Must(t, "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar"))
	shared.Apply(t, "h1", fmt.Sprintf(ledger, t.TempDir()))
	shows("h1", inPod+"sh -c 'echo before >/data/note'")
	home := strings.TrimSpace(shared.Sh(t, "h1", "rookery -n hello get pod ledger-0 -o jsonpath={.spec.nodeName}"))
	leader, hosts := shared.Leader(t), []string{"h1", "h2", "h3"}
	at := slices.IndexFunc(hosts, func(h string) bool { return h != home && h != leader })
	left := hosts[at]
	off := slices.Delete(hosts, at, at+1)

	drain := "rookery drain " + strings.Join(off, " ") + " --ignore-daemonsets --delete-emptydir-data --force"
	shows(left, drain+" --dry-run=client 2>&1", "leaves "+left+" without a quorum")
	t.Log(shared.Sh(t, leader, drain+" --off"))
	do(shared.Crash, off...)
	shows(left, inPod+"sh -c 'echo alone >>/data/note'")
	shows(left, "rookery status --check", off[0]+" is switched off on purpose", "While 2 machines are off")
	t.Log(shared.Sh(t, left, "rookery status"))
	do(shared.Reboot, left)
	shows(left, inPod+"true")

	do(shared.Poweroff, left)
	do(start, off...)
	for _, host := range off {
		shows(host, "rookery status", "Missing: "+left)
	}
	do(start, left)
	shows(left, "rookery peers | grep -c voter", "2")
	shows(left, "rookery get nodes | grep -c ' Ready '", "3")
	shows(left, inPod+"true")
	labtest.HasData(t, shared.Sh(t, left, inPod+"cat /data/note"), "before", "alone")
	copied(t, left, time.Now())

	// An ordinary shutdown takes no vote: the two that stopped first start the site.
	do(shared.Poweroff, off[0])
	shows(off[1], "rookery peers", "dead", "leader")
	shows(off[1], "rookery down 2>&1", "leaves "+left+" without a quorum")
	do(shared.Poweroff, off[1], left)
	do(start, off...)
	shows(off[0], "rookery -n hello delete statefulset ledger --ignore-not-found")
	do(start, left)
	shows(left, "rookery get nodes -o name", left) // its Node may have stayed Ready
	shared.AllReady(t, patience)
	noVolumes(t, left)
	shared.Agree(t)
}

// discardKept deletes what the failovers of earlier tests have set aside, which stays a problem until somebody does.
func discardKept(t *testing.T) {
	t.Helper()
	eventually(t, patience, func() error {
		kept, err := shared.Kept(t.Context(), "h1", "hello")
		if err != nil || len(kept) == 0 {
			return err
		}
		_, err = shared.Run(t.Context(), "h1", "rookery", "volumes", "discard", kept[0].ID, "--yes")
		return cmp.Or(err, fmt.Errorf("kept data is left: %+v", kept))
	})
}
