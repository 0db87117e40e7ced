package pools

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/journaltest"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestOfflineFindsTheVolumesOfEveryPool(t *testing.T) {
	p, paths := newPeer(t), map[string]string{"absent": ""}
	p.wanted.Store("photos", "big")
	for _, name := range []string{"db", "photos"} {
		must(t, p.store.Create(t.Context(), name, 0))
		path, err := p.store.Path(name)
		must(t, err)
		paths[name] = path
	}
	p.stop()
	var damage error
	o := &Offline{Dir: p.path("data"), Open: func(dir string) (Store, error) {
		store, err := plain.Open(plain.Config{Dir: dir})
		return store, errors.Join(err, damage)
	}}
	away := func(why string) {
		t.Helper()
		if dir, _, err := o.Newest(t.Context(), "photos"); !errors.Is(err, volume.ErrPoolAway) {
			t.Errorf("%s: got %q, %v", why, dir, err)
		}
	}
	must(t, os.Rename(p.path("big"), p.path("unplugged")))
	away("without its disk")
	must(t, os.Rename(p.path("unplugged"), p.path("big")))
	damage = errors.New("damaged")
	away("with a damaged pool")
	damage = nil
	for name, want := range paths {
		if dir, taken, err := o.Newest(t.Context(), name); dir != want || !taken.IsZero() || err != nil {
			t.Errorf("%s is in %q of %v, %v; want %q", name, dir, taken, err, want)
		}
	}
	must(t, o.Close())
}

func TestOfflineReplaysTheJournalOfAReplica(t *testing.T) {
	dir := t.TempDir()
	store, err := plain.Open(plain.Config{Dir: dir + "/replicated", Freeze: new(volumetest.Pod).Freeze})
	must(t, err)
	for _, name := range []string{"db", "log"} {
		must(t, store.Create(t.Context(), name, 0))
		head, err := store.Snapshot(t.Context(), name)
		must(t, errors.Join(err, store.Retire(t.Context(), name)))
		journaltest.Write(t, filepath.Join(dir, "replicated", journal.Dir), name, head.ID, name, "synced")
	}
	o := &Offline{Dir: dir, Open: func(string) (Store, error) { return store, nil }}
	for _, name := range []string{"db", "log"} {
		files, taken, err := o.Newest(t.Context(), name)
		must(t, err)
		entries, _ := os.ReadDir(files)
		if text, err := os.ReadFile(filepath.Join(files, name)); string(text) != "synced" || len(entries) != 1 || taken.IsZero() {
			t.Errorf("%s has %d files, and %q of %v: %v", name, len(entries), text, taken, err)
		}
		if _, err := store.Path(name); !errors.Is(err, volume.ErrMissing) {
			t.Errorf("the replica %s has files: %v", name, err)
		}
	}
	must(t, o.Close())
	if names, err := store.List(); !slices.Equal(names, []string{"db", "log"}) {
		t.Errorf("the pool has %q, %v", names, err)
	}
}
