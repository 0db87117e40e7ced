package btrfs

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func counter(t *testing.T, cfg Config) (s *Store, ok func(error)) {
	s = open(t, cfg)
	if err := s.withQuotas(t.Context(), func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(s.threshold()); err != nil {
		t.Skipf("this kernel cannot be made to lose count: %v", err)
	}
	return s, func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// commitNow also has the kernel delete what it has put off.
func commitNow(s *Store) error {
	return at(s.top, func(f *os.File) error { return ioctl(f, ioSync, new(int)) })
}

// loseCount deletes a snapshot of volume a, and writes 9 MB that are not counted.
func loseCount(t *testing.T, s *Store, ok func(error), path string) {
	dir, err := os.MkdirTemp(path, "")
	ok(err)
	for i := range 100 { // enough for a tree of which snapshots have parts in common
		ok(os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), nil, 0o600))
	}
	old, err := s.Snapshot(t.Context(), "a")
	ok(err)
	ok(s.Forget(t.Context(), "a", old.ID))
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		lost, err := os.ReadFile(filepath.Join(s.sysfs, "qgroups", "inconsistent"))
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("it has not lost count: %s, %v", lost, err)
		}
		ok(commitNow(s))
		if string(lost) == "1\n" {
			break
		}
	}
	for i := range 3 {
		ok(file(filepath.Join(dir, "large"+strconv.Itoa(i)), 3<<20))
		ok(commitNow(s))
	}
}

// The kernel may lose count when a snapshot is deleted. It counts again, and sizes hold.
func TestLostCount(t *testing.T) {
	s, ok := counter(t, small(t))
	path := made(t, s, "a", 5<<20)
	ok(os.WriteFile(s.threshold(), []byte(lazyThreshold), 0))
	loseCount(t, s, ok, path)
	ok(os.WriteFile(s.threshold(), []byte(usualThreshold), 0))
	s.allowance.charge(time.Now(), time.Hour) // a long count has just ended
	for _, want := range []bool{true, false} {
		if is, err := s.Uncounted(); err != nil || is != want {
			t.Errorf("uncounted is %t, want %t: %v", is, want, err)
		}
		ok(s.keepCount(t.Context()))
	}
	if err := file(filepath.Join(path, "more"), 1<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume: %v", err)
	}
}

func TestLazyPool(t *testing.T) {
	cfg := small(t)
	s, ok := counter(t, cfg)
	isLazy := func(when string, want bool) {
		t.Helper()
		if lazy, err := s.lazy(); err != nil || lazy != want {
			t.Fatalf("%s: lazy is %v: %v", when, lazy, err)
		}
	}
	path := made(t, s, "a", 1<<30)
	ok(s.keepCount(t.Context()))
	isLazy("small", false)
	s.large, s.stalling = 0, 0
	ok(s.keepCount(t.Context()))
	isLazy("large", true)

	loseCount(t, s, ok, path)
	if used, err := s.Used("a"); err != nil || used < 9<<20 {
		t.Errorf("before a count, a few files use %d bytes: %v", used, err)
	}
	for i := range fewFiles {
		ok(os.WriteFile(filepath.Join(path, "."+strconv.Itoa(i)), nil, 0o600))
	}
	ok(s.keepCount(t.Context()))
	ok(commitNow(s))
	if used, err := s.Used("a"); err != nil || used < 9<<20 {
		t.Errorf("after it has grown, %d bytes are used: %v", used, err)
	}
	isLazy("after a count", true)

	loseCount(t, s, ok, path)
	s.stalling = largeVolume
	made(t, s, "a", 15<<20)
	isLazy("without a large volume", false)
	for busy := true; busy; time.Sleep(10 * time.Millisecond) {
		ok(at(s.top, func(f *os.File) (err error) { busy, err = counting(f); return err }))
	}
	if err := file(filepath.Join(path, "more"), 1<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume: %v", err)
	}
	ok(s.keepCount(t.Context()))
	isLazy("a minute later", false)

	s.stalling = 0
	ok(s.keepCount(t.Context()))
	isLazy("with one again", true)
	ok(s.Close())
	s = open(t, cfg)
	isLazy("when it is opened, and is not large", false)
}

func TestDeletionsWaitForACount(t *testing.T) {
	s, ok := counter(t, small(t))
	path := made(t, s, "a", 0)
	var taken []string
	for i := range 3 {
		ok(file(filepath.Join(path, strconv.Itoa(i)), 1<<20))
		snapshot, err := s.Snapshot(t.Context(), "a")
		ok(err)
		taken = append(taken, filepath.Join(filepath.Dir(path), snapshot.ID))
	}
	ok(s.Retire(t.Context(), "a"))
	for i, path := range taken[:2] {
		ok(s.forgetSnapshot("a", path, true))
		_, err := os.Stat(path + putOff)
		ok(err)
		if left, err := s.Snapshots("a"); err != nil || len(left) != 2-i {
			t.Fatalf("%v are left: %v", left, err)
		}
	}
	ok(s.forgetSnapshot("a", taken[2], true))
	if left, err := os.ReadDir(filepath.Dir(path)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after the last one, %v are left: %v", left, err)
	}
}

func TestSnapshotDuringACount(t *testing.T) {
	s, ok := counter(t, small(t))
	path := made(t, s, "a", 50<<20)
	for i := range 3000 { // so that counting takes a moment
		ok(file(filepath.Join(path, strconv.Itoa(i)), 4096))
	}
	marked := func(id string) (is bool) {
		t.Helper()
		info, err := subvolume(filepath.Join(filepath.Dir(path), id))
		ok(errors.Join(err, at(path, func(f *os.File) (err error) { is, err = isMarked(f, info.id); return err })))
		return is
	}
	snapshot := func() string {
		t.Helper()
		ok(file(filepath.Join(path, rand.Text()), 1))
		taken, err := s.Snapshot(t.Context(), "a")
		ok(err)
		return taken.ID
	}
	var during []string
	for try := 0; len(during) < 3; try++ {
		if try == 100 {
			t.Fatal("each count was over before a snapshot")
		}
		ok(at(s.top, rescan))
		id := snapshot()
		if ok(s.count(t.Context())); !marked(id) {
			ok(s.Forget(t.Context(), "a", id))
			continue
		}
		during = append(during, id)
		snapshot() // so that it is not the last
		info, err := subvolume(filepath.Join(filepath.Dir(path), id))
		ok(errors.Join(err, s.Forget(t.Context(), "a", id)))
		for there := true; there; time.Sleep(10 * time.Millisecond) { // until the kernel has dropped it
			there = false
			ok(errors.Join(commitNow(s), at(s.top, func(f *os.File) error {
				return search(f, rootTree, info.id, rootItem, func(uint64, []byte) { there = true })
			})))
		}
		ok(errors.Join(commitNow(s), at(s.top, dropGroups), commitNow(s)))
		if lost, err := s.Uncounted(); err != nil || lost {
			t.Fatalf("the count is lost: %v", err)
		}
	}
	id := snapshot()
	ok(errors.Join(setMark(filepath.Join(filepath.Dir(path), id), true), s.Restore(t.Context(), "a", id)))
	if marked(snapshot()) {
		t.Error("a later snapshot has inherited the mark")
	}
}

func TestAllowance(t *testing.T) {
	var a allowance
	now := time.Now()
	for _, tt := range []struct {
		counts      int
		pause       time.Duration
		lazy, sized bool
	}{
		{0, 0, true, true}, {1, 0, false, true}, {1, 0, false, true}, {1, 0, false, false},
		{0, countShare * time.Minute, false, true}, {0, 24 * time.Hour, true, true}, {3, 0, false, false},
	} {
		for range tt.counts {
			a.charge(now, time.Minute)
		}
		if now = now.Add(tt.pause); a.allows(now, 0) != tt.lazy || a.allows(now, countsAhead) != tt.sized {
			t.Errorf("%+v: %v are unpaid", tt, a.paidAt.Sub(now))
		}
	}
}

func TestOutdatedTally(t *testing.T) {
	then := tally{1000, time.Now()}
	for _, tt := range []struct {
		bytes int64
		after time.Duration
		want  bool
	}{{1050, time.Hour, false}, {950, time.Hour, false}, {1051, 0, true}, {949, 0, true}, {1000, lazyFor, true}} {
		if got := then.outdated(tally{tt.bytes, then.at.Add(tt.after)}); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}

func TestCrossed(t *testing.T) {
	then := tally{1000, time.Now()}
	for _, tt := range []struct {
		bytes int64
		after time.Duration
		want  bool
	}{{1010, time.Minute, false}, {990, time.Minute, false}, {1011, 0, true}, {989, 0, true}, {1000, sizedFor, true}} {
		if got := then.crossed(tally{tt.bytes, then.at.Add(tt.after)}, 10); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}
