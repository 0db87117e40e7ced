package btrfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDeletedFilesGiveRoomAtOnceInAFullPool(t *testing.T) {
	for _, holder := range []string{"head", "point"} {
		t.Run(holder, func(t *testing.T) {
			s, cfg := elasticPool(t, 2*gib)
			path := made(t, s, "a", 0)
			check(t, allocate(path, "large", 600*mib))
			t.Logf("the pool is full: %v", fillUp(path))
			id := snapshotID(t, s, "a")
			if holder == "point" {
				check(t, s.Clone(t.Context(), "point", "a", id))
			}
			s.reclaimed.Store(1 << 60) // no writes are what hurries it
			check(t, os.Remove(filepath.Join(path, "large")))
			snapshotID(t, s, "a")
			began := time.Now()
			check(t, s.Forget(t.Context(), "a", id), s.Remove(t.Context(), "point"))
			room, err := Room(cfg.Dir, cfg.Reserve)
			if check(t, err); room < 500*mib {
				t.Errorf("%v after its %s is deleted, the pool has %d MiB", time.Since(began), holder, room>>20)
			}
			t.Logf("it took %v", time.Since(began))
		})
	}
}

func TestAddedCountsOnlyWhatIsSent(t *testing.T) {
	s := open(t, small(t))
	path := made(t, s, "a", 0)
	check(t, file(filepath.Join(path, "old"), 2<<20))
	base := snapshotID(t, s, "a")
	check(t, file(filepath.Join(path, "new"), 3<<20), allocate(path, "empty", 8*mib))
	if added, err := s.Added(t.Context(), "a", snapshotID(t, s, "a"), base); err != nil || added != 3*mib {
		t.Errorf("%d bytes were added: %v", added, err)
	}
}
