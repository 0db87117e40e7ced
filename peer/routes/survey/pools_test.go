package survey

import (
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/copies"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestLimitProblems(t *testing.T) {
	pool := inventory.Pool{Peer: "h1", Name: "default"}
	has := func(want ...string) {
		t.Helper()
		var told string
		for _, p := range new(site).limitProblems(pool, "the pool") {
			told += p.ID + " " + p.Severity + ": " + p.What + ". " + p.Do + "\n"
		}
		for _, words := range want {
			if !strings.Contains(told, words) {
				t.Errorf("%q lacks %q", told, words)
			}
		}
		if len(want) == 0 && told != "" {
			t.Error(told)
		}
	}
	has()
	pool.Uncounted = true
	has("volumes/h1/pool/default/uncounted ", "size limits there do not hold")
	pool.Stalling = []string{"a/photos", "a/mail", "a/photos"}
	has("volumes/h1/pool/default/stalls remark", "files of a/mail, a/photos: a volume can pass its limit")
}

func TestTheSuggestedSizeIsNotNearlyFull(t *testing.T) {
	for used, want := range map[int64]int64{108: 240, 120: 240, 215: 240, 217: 360, 320: 360, 350: 480} {
		if got := roomy(120<<20, used<<20) >> 20; got != want {
			t.Errorf("for %d MiB in 120: %d, want %d", used, got, want)
		}
	}
}

func TestImageProblems(t *testing.T) {
	at := time.Date(2026, 5, 1, 9, 30, 0, 0, time.UTC)
	for want, pool := range map[string]inventory.Pool{
		"default: pool default of peer h1 cannot be used: why. free space":          {Fault: "why", ReadOnly: true, TurnedReadOnly: at},
		"/remounted: pool default of peer h1 was read-only at 2026-05-01 09:30 UTC": {TurnedReadOnly: at},
		"/freeze: a hypervisor's backup may hang h1":                                {AnchorFault: "why"},
		"/contents: the disk of pool default of peer h1 does not say whose":         {ContentsFault: "why"},
		"/size: the size of pool default of peer h1 does not follow its disk: why":  {ResizeFault: "why"},
	} {
		pool.Name = "default"
		one := site{inventories: map[string]copies.Inventory{"h1": {Pools: []inventory.Pool{pool}}}}
		one.Peers = map[string]lifecycle.Peer{"h1": {}}
		if got := one.poolProblems(); len(got) != 1 || !strings.Contains(got[0].ID+": "+got[0].What+". "+got[0].Do, want) {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestAFullPoolNamesOnlyWhatThereIsToDelete(t *testing.T) {
	snapshot, kept := lifecycle.Entry{About: lifecycle.About{Frozen: true}}, lifecycle.Entry{Kept: new(lifecycle.Kept)}
	for _, c := range []struct {
		data            copies.Data
		snapshots, kept bool
	}{
		{copies.Data{Files: true}, false, false}, {copies.Data{Entry: snapshot, Pool: "big"}, false, false},
		{copies.Data{Entry: snapshot}, true, false}, {copies.Data{Entry: kept}, false, true},
	} {
		one := site{inventories: map[string]copies.Inventory{"h1": {Full: true, Data: map[string]copies.Data{"d": c.data}}}}
		if do := one.disks()[0].Do; strings.Contains(do, "snapshots") != c.snapshots || strings.Contains(do, "kept") != c.kept {
			t.Errorf("with %+v: %s", c.data, do)
		}
	}
}
