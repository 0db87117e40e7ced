package btrfs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

const mib, gib = int64(1) << 20, int64(1) << 30

func TestLayouts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	some := func() int64 { return random.Int64N(1<<random.IntN(22)) * mib }
	for range 20000 {
		end, spare, held := 100*mib+some(), some(), random.Int64N(2)*smallChunk
		was := layout{end, end + some(), end + some()}
		l, most := was.next(spare, held, random.IntN(2) == 0), was.reserved+spare
		switch {
		case min(l.size, l.reserved) < end, max(l.size, l.reserved) > most:
		case l.size > l.reserved && l.reserved-end < l.guard(): // the next chunk might have no blocks
		case l.size-end < (most-held-end)/10*9-3*growUnit:
		default:
			continue
		}
		t.Fatalf("with %d to spare and %d held, %+v becomes %+v", spare, held, was, l)
	}
}

func TestALayoutGivesUpWhatTheDiskCannotSupply(t *testing.T) {
	was := layout{end: gib, reserved: 3 * gib, size: 4 * gib}
	for spare, want := range map[int64]int64{-gib: 2 * gib, -1: 3*gib - growUnit, -5 * gib: gib} {
		if got := was.next(spare, 0, false); got != (layout{gib, want, want}) {
			t.Errorf("with %d to spare, %+v becomes %+v", spare, was, got)
		}
	}
}

// elasticPool is on a disk of its own, and shrinks without delay. The tests fill it with fallocate, which writes nothing.
func elasticPool(t *testing.T, size int64) (*Store, Config) {
	cfg := small(t)
	cfg.Dir, cfg.Step, cfg.Reserve = disk(t, size), 0, 200*mib
	s := openEagerly(t, cfg)
	if !canBeElastic(s.top) {
		t.Skip("this kernel has no setting for the size of chunks")
	}
	return s, cfg
}

func openEagerly(t *testing.T, cfg Config) *Store {
	s, err := openStore(cfg, 100*time.Millisecond)
	check(t, err)
	t.Cleanup(func() {
		if err := cmp.Or(s.Close(), unmount(s.top)); err != nil && err != unix.EINVAL {
			t.Error(err)
		}
	})
	return s
}

func allocate(dir, name string, size int64) error {
	f, err := os.Create(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fallocate(int(f.Fd()), 0, 0, size)
}

// fillUp returns the error with which nothing more can be allocated.
func fillUp(dir string) (err error) {
	for _, size := range []int64{128 * mib, 8 * mib, mib} {
		for err = nil; err == nil; {
			err = allocate(dir, fmt.Sprint("filler", rand.Uint64()), size)
		}
	}
	return err
}

func df(t *testing.T, dir string) int64 {
	free, err := hostRoom(dir, 1)
	check(t, err)
	return free
}

func soon(t *testing.T, what string, is func() bool) {
	t.Helper()
	poll.Until(t, 3*time.Minute, what, is)
}

func TestAllRoomIsShownAndComesBack(t *testing.T) {
	s, cfg := elasticPool(t, 8*gib)
	path, host := made(t, s, "a", 0), df(t, cfg.Dir)
	room, err := Room(cfg.Dir, cfg.Reserve)
	shown := df(t, path)
	if check(t, err); room < host || room > host+gib || shown > room || shown < room/10*9 {
		t.Fatalf("df shows %d MiB and Room %d, on a disk with %d", shown>>20, room>>20, host>>20)
	}
	check(t, allocate(path, "large", shown/20*19), file(filepath.Join(path, "last"), 9<<20))
	soon(t, "it is reserved", func() bool { return df(t, cfg.Dir) < gib })
	base := snapshotID(t, s, "a")
	check(t, os.Remove(filepath.Join(path, "large")))
	snapshotID(t, s, "a")
	check(t, s.Forget(t.Context(), "a", base))
	soon(t, "the disk has it back", func() bool {
		check(t, at(s.top, func(f *os.File) error { return ioctl(f, ioSync, new(int)) })) // else 30 s for each step
		return df(t, cfg.Dir) > host-2*gib && df(t, path) > shown/10*9
	})
	check(t, s.Close(), unmount(s.top))
	if info, err := os.Stat(filepath.Join(cfg.Dir, "pool.img")); err != nil || info.Size() > 3*gib {
		t.Errorf("the image is %v, %v", info, err)
	}
	openEagerly(t, cfg)
	if text, err := os.ReadFile(filepath.Join(path, "last")); err != nil || bytes.Count(text, []byte("x")) != 9<<20 {
		t.Errorf("the file at the end of the image is lost: %v", err)
	}
}

func TestFullDiskFailsNoAcceptedWrite(t *testing.T) {
	for _, closed := range []bool{false, true} {
		t.Run(fmt.Sprint("closed=", closed), func(t *testing.T) {
			s, cfg := elasticPool(t, 8*gib)
			path := made(t, s, "a", 0)
			if closed {
				check(t, s.Close())
			}
			if err := fillUp(cfg.Dir); !errors.Is(err, unix.ENOSPC) {
				t.Fatal(err)
			}
			soon(t, "the pool shows only what it has", func() bool { // it follows a disk that fills slowly in steps
				var image unix.Stat_t
				check(t, unix.Stat(filepath.Join(cfg.Dir, "pool.img"), &image))
				return image.Size <= image.Blocks*512 && df(t, path) < 2*gib
			})
			check(t, allocate(path, "large", df(t, path)-32*mib), file(filepath.Join(path, "last"), 16<<20))
			if err := fillUp(path); !errors.Is(err, unix.ENOSPC) {
				t.Fatal(err)
			}
			check(t, s.Sync())
			if failed, err := s.Errors(); err != nil || failed > 0 {
				t.Errorf("%d writes have failed: %v", failed, err)
			}
		})
	}
}

func TestOneVolumeDoesNotFillThePool(t *testing.T) {
	t.Run("without a size", func(t *testing.T) { fillsAlone(t, 0, 20*mib) })
	t.Run("with a size above the pool's", func(t *testing.T) { fillsAlone(t, 100*gib, 20*mib, 100*gib) })
}

func fillsAlone(t *testing.T, size int64, limitsLeft ...int64) {
	s, cfg := elasticPool(t, 4*gib)
	films, db := made(t, s, "films", size), made(t, s, "db", 0)
	empty := snapshotID(t, s, "films")
	for range 2 { // neither a restart nor a new pod gives out more
		soon(t, "the films have their share", func() bool {
			rationed := s.Rationed() && df(t, db) > 48*mib
			return errors.Is(fillUp(films), unix.EDQUOT) && rationed
		})
		if err := allocate(made(t, s, "films", size), "more", 16*mib); !errors.Is(err, unix.EDQUOT) {
			t.Errorf("a new pod's write: %v", err)
		}
		check(t, file(filepath.Join(db, "rows"), 8<<20), s.Close())
		s = openEagerly(t, cfg)
	}
	made(t, s, "db", 20*mib)
	_, err := s.share(t.Context(), 4*gib, false)
	if check(t, err); !errors.Is(allocate(db, "more", 24*mib), unix.EDQUOT) {
		t.Error("a share has raised a size")
	}
	check(t, s.Restore(t.Context(), "films", empty))
	soon(t, "only the sizes are left", func() bool {
		var sizes map[uint64]int64
		check(t, at(s.top, func(f *os.File) (err error) {
			sizes, err = limits(f)
			return errors.Join(err, ioctl(f, ioSync, new(int)))
		}))
		return !s.Rationed() && slices.Equal(slices.Sorted(maps.Values(sizes)), limitsLeft)
	})
}
