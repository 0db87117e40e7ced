package pools

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
)

func TestAFolderGetsThePoolOfItsDisk(t *testing.T) {
	p := newPeer(t)
	p.cfg.Room = func(dir string) (int64, error) {
		if strings.HasPrefix(dir, p.path("full")) {
			return 1 << 30, nil
		}
		return 1 << 40, nil
	}
	mounts := []*mountinfo.Info{{Mountpoint: "/"}}
	for name, minor := range map[string]int{"subvolume": 0, "big": 1, "bound": 1, "My Disk": 2, "full": 3, "ram": 4, "other/big": 5} {
		mounts = append(mounts, &mountinfo.Info{Mountpoint: p.path(name), Minor: minor})
		must(t, os.MkdirAll(p.path(name), 0o755))
	}
	find := func(disk string) folder.Pool {
		found, err := p.ForFolder(p.path(disk, "app/data"), mounts, func(dir string) error {
			return map[string]error{p.path("ram"): errors.ErrUnsupported}[dir]
		})
		must(t, err)
		return found
	}
	for disk, want := range map[string]string{
		"home": "", "subvolume": "", "big": "big", "bound": "big", "My Disk": "my-disk", "other/big": "big-2", "full": "", "ram": "",
	} {
		if got := find(disk); got.Name != want || (got.Unsuited != "") != (disk == "full" || disk == "ram") {
			t.Errorf("%s: %+v, want %q", disk, got, want)
		}
	}
	planned := find("My Disk")
	must(t, os.Symlink(p.path("full"), planned.Dir))
	if p.AddForFolder(planned) == nil {
		t.Fatal("a link has become a pool")
	}
	must(t, errors.Join(os.Remove(planned.Dir), p.AddForFolder(planned)))
	if got := find("My Disk"); got.New || got.Dir != planned.Dir {
		t.Errorf("the next folder gets %+v", got)
	}
}

func TestDataStaysWithoutItsPreferredPool(t *testing.T) {
	p := newPeer(t)
	p.cfg.Wanted = func(string) (string, bool) { return p.Prefer("big") }
	p.write(p.store, "db", "rows")
	must(t, p.Rename("big", "large"))
	p.write(p.store, "cache", "thumbs")
	p.settle(users{})
	p.holds("big/db", "data/cache")
}

func TestAMountYieldsToAMove(t *testing.T) {
	p := newPeer(t)
	p.write(p.store, "db", "rows")
	unmount, err := p.Use("db")
	must(t, err)
	go func() {
		defer unmount()
		for done, err := p.Use("db"); err == nil && backoff.Sleep(t.Context(), time.Millisecond); done, err = p.Use("db") {
			done()
		}
	}()
	must(t, p.Move(t.Context(), Move{"db", volume.DefaultPool, "big"}, 0, users{p: p}))
	p.reads(p.store, "db", "rows")
}
