package selfcheck

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/network"
)

func ids(problems []adminwire.Problem) string {
	var all []string
	for _, p := range problems {
		all = append(all, strings.TrimPrefix(p.ID, "peer/h1/"))
	}
	return strings.Join(all, " ")
}

func TestFailedWritesAreNoProblemWithoutALeader(t *testing.T) {
	fails, works := func() error { return errors.New("failed") }, func() error { return nil }
	for leader, want := range map[string]string{"h2": "node services", "": "services"} {
		c := New(Config{
			Self: "h1", Leader: func() string { return leader }, Loops: Loops{Node: fails, Services: fails, Policies: works},
		})
		if got := ids(c.loops()); got != want {
			t.Errorf("leader %q: %s, want %s", leader, got, want)
		}
	}
}

func TestTheFirewallIsReadOnlyWhenThatIsWorthIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read, open bool
		c := New(Config{
			Self: "h1", Settings: identity.DefaultSettings(),
			Firewall: func(context.Context, netip.Prefix) network.Feature {
				read = true
				return network.Feature{Name: "firewall", OK: open}
			},
		})
		for i, step := range []struct {
			after                time.Duration
			open, thorough, read bool
			want                 string
		}{
			{0, false, false, true, "firewall"},
			{0, true, false, true, ""}, // it was in the way
			{time.Minute, true, false, false, ""},
			{0, true, true, true, ""}, // a person waits
			{firewallEvery, false, false, true, "firewall"},
		} {
			time.Sleep(step.after)
			read, open = false, step.open
			if got := ids(c.firewall(t.Context(), step.thorough)); got != step.want || read != step.read {
				t.Errorf("step %d: %q, read %v", i, got, read)
			}
		}
	})
}

func TestAnOverdueBackupIsHiddenAtFirst(t *testing.T) {
	c := New(Config{Backups: func() []schedule.Problem {
		return []schedule.Problem{{Hidden: true, Patience: time.Hour}, {}}
	}})
	if got := c.backups(); got[0].Early != adminwire.Hidden || got[0].Patience != time.Hour || got[1].Early != "" {
		t.Errorf("%+v", got)
	}
}

func TestAKernelWithoutStandInsIsTold(t *testing.T) {
	for want, err := range map[string]error{"": nil, "dns-stand-ins": errors.New("no such file")} {
		if got := ids(New(Config{Self: "h1", StandIns: func() error { return err }}).standIns()); got != want {
			t.Errorf("with %v: %q", err, got)
		}
	}
}
