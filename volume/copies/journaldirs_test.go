package copies

import (
	"cmp"
	"errors"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/journaltest"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// journalPools has the volumes a and b in the pool big, and all others in the default pool.
type journalPools struct {
	Pools
	dirs      map[string]string
	unmounted error
}

func (p *journalPools) Of(name string) string {
	return cmp.Or(map[string]string{"a": "big", "b": "big"}[name], volume.DefaultPool)
}
func (p *journalPools) JournalDirs() map[string]string    { return p.dirs }
func (p *journalPools) JournalRoom(string) (int64, error) { return 1 << 40, p.unmounted }

func TestWhichPoolGetsAJournal(t *testing.T) {
	d := journalDirs{cfg: &Config{Dir: "/data", Pools: &journalPools{dirs: map[string]string{"big": "/big/journal"}}}}
	want := func(dir string, group ...string) {
		t.Helper()
		if got := d.ofGroup(group); got != dir {
			t.Errorf("the journal of %v goes to %s instead of %s", group, got, dir)
		}
	}
	want("/big/journal", "a", "b")
	want("/data/journal", "a", "other")
	d.moving.Store("b", true)
	want("/data/journal", "a", "b")
	want("/big/journal", "a")
}

// A failover replays only a journal that counts as read, so a missing disk must not pass for an empty journal.
func TestTheJournalOfAMissingPoolDoesNotCountAsRead(t *testing.T) {
	dirs, pools := map[string]string{"big": t.TempDir()}, &journalPools{}
	journaltest.Write(t, dirs["big"], "a", "1", "row", "synced")
	d, store := journalDirs{cfg: &Config{Dir: t.TempDir(), Pools: pools}}, journal.NewStore(journal.Space{})
	for _, step := range []struct {
		name  string
		pools journalPools
		read  bool
	}{
		{"before its first check", journalPools{}, false},
		{"unmounted since its last check", journalPools{dirs: dirs, unmounted: errors.New("not mounted")}, false},
		{"mounted", journalPools{dirs: dirs}, true},
		{"away", journalPools{}, false},
		{"back", journalPools{dirs: dirs}, true},
	} {
		*pools = step.pools
		err := d.attach(store)
		has := store.Has(journal.Heads{"a": lifecycle.Position{Epoch: 1, Snapshot: "1"}}, "a")
		if read := d.read(store, "a"); err != nil || read != step.read || has != step.read || !d.read(store, "other") {
			t.Errorf("%s: it is read: %t; it has changes: %t; %v", step.name, read, has, err)
		}
	}
}
