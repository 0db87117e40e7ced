package btrfs

import (
	"os"
	"path/filepath"
	"testing"
)

func outside(t *testing.T) Config {
	cfg := small(t)
	cfg.Outside = true
	t.Cleanup(func() { _ = os.Remove(Outside(cfg.Dir)) }) // it may not have been made
	return cfg
}

func TestAnImageOutsideLeavesNoFileOnItsDisk(t *testing.T) {
	cfg := outside(t)
	s := open(t, cfg)
	check(t, file(filepath.Join(made(t, s, "a", 0), "photo"), 10))
	if names, err := os.ReadDir(Inside(cfg.Dir)); err != nil || len(names) > 0 || Top(cfg.Dir) != s.top {
		t.Fatalf("the disk has %v, %v; the volumes are in %s, not %s", names, err, s.top, Top(cfg.Dir))
	}
	if room, err := Room(cfg.Dir, 1<<60); err != nil || room == 0 {
		t.Errorf("the room in the image: %d, %v", room, err)
	}

	link := filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(cfg.Dir, link))
	view, err := OpenView(link, nil)
	check(t, err)
	if path, err := view.Path("a"); err != nil || !view.Mounted || filepath.Dir(filepath.Dir(path)) != s.top {
		t.Errorf("a view by another path has it at %s: %v", path, err)
	}
	check(t, view.Close())
}

func TestAnImageStaysWhereItIsMounted(t *testing.T) {
	for name, first := range map[string]bool{"inside": false, "outside": true} {
		t.Run(name, func(t *testing.T) {
			cfg := outside(t)
			cfg.Outside = first
			s := open(t, cfg)
			check(t, s.Close())
			if cfg.Outside = !first; open(t, cfg).top != s.top {
				t.Errorf("it has left %s", s.top)
			}
		})
	}
}

func TestAnotherDiskDoesNotGetTheImageOfTheOneBefore(t *testing.T) {
	cfg := outside(t)
	s := open(t, cfg)
	made(t, s, "old", 0)
	check(t, s.Close())
	check(t, os.Rename(filepath.Join(cfg.Dir, "pool.img"), filepath.Join(cfg.Dir, "away.img")))
	if names, err := open(t, cfg).List(); err != nil || len(names) > 0 {
		t.Errorf("the new pool has %v, %v", names, err)
	}
}
