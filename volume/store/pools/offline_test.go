package pools

import (
	"errors"
	"os"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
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
		if dir, _, err := o.Newest("photos"); !errors.Is(err, volume.ErrPoolAway) {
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
		if dir, taken, err := o.Newest(name); dir != want || !taken.IsZero() || err != nil {
			t.Errorf("%s is in %q of %v, %v; want %q", name, dir, taken, err, want)
		}
	}
	must(t, o.Close())
}
