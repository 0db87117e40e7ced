package btrfs

import (
	"bytes"
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// fewestCommits is how many a round takes beside a busy volume. The kernel, or anybody's sync, may add to some rounds.
func fewestCommits(t *testing.T, s *Store, prepare, round func()) uint64 {
	t.Helper()
	busy, fewest := made(t, s, "busy", 0), ^uint64(0)
	transaction := func() uint64 {
		check(t, os.Chmod(busy, 0o777))
		info, err := subvolume(busy)
		check(t, err)
		return info.touched
	}
	for range 6 {
		prepare()
		before := transaction()
		round()
		fewest = min(fewest, transaction()-before)
	}
	return fewest
}

func snapshotID(t *testing.T, s *Store, names ...string) string {
	t.Helper()
	taken, err := s.SnapshotAll(t.Context(), names)
	check(t, err)
	return taken[0].ID
}

func TestIdleVolumesCommitNothing(t *testing.T) {
	s := open(t, small(t))
	made(t, s, "a", 0)
	made(t, s, "b", 0)
	if n := fewestCommits(t, s, func() {}, func() { snapshotID(t, s, "a"); snapshotID(t, s, "a", "b") }); n != 0 {
		t.Errorf("a look at idle volumes takes %d commits", n)
	}
}

// copyOf sends a snapshot of volume a to the volume copy.
func copyOf(t *testing.T, s *Store, id, base string) (receive func()) {
	var stream bytes.Buffer
	check(t, s.Send(t.Context(), "a", id, base, &stream))
	return func() {
		_, err := s.Receive(t.Context(), "copy", &stream)
		check(t, err)
	}
}

func TestOneCommitARound(t *testing.T) {
	s := open(t, small(t))
	path := made(t, s, "a", 0)
	made(t, s, "b", 0)
	write := func() { check(t, os.WriteFile(filepath.Join(path, rand.Text()), make([]byte, 8192), 0o600)) }
	for _, names := range [][]string{{"a"}, {"a", "b"}} {
		if n := fewestCommits(t, s, write, func() { snapshotID(t, s, names...) }); n != 1 {
			t.Errorf("a snapshot of %v takes %d commits", names, n)
		}
	}
	var base, id string
	var receive func()
	n := fewestCommits(t, s, func() {
		write()
		base, id = id, snapshotID(t, s, "a")
		receive = copyOf(t, s, id, base)
	}, func() {
		if receive(); base != "" {
			check(t, s.Forget(t.Context(), "copy", base))
		}
	})
	if n != 1 {
		t.Errorf("a copy takes %d commits", n)
	}
	check(t, s.Forget(t.Context(), "copy", id))
	if left, err := os.ReadDir(filepath.Join(s.top, "copy")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after the last snapshot, %v is left: %v", left, err)
	}
}

func TestStagingIsUsedOnlyWhileItEqualsTheBase(t *testing.T) {
	s := open(t, small(t))
	path, dir := made(t, s, "a", 0), filepath.Join(s.top, "copy")
	stray := func(dir string) error { return os.WriteFile(filepath.Join(dir, "stray"), nil, 0o600) }
	next := func(when, base string, want bool) string {
		t.Helper()
		check(t, os.Mkdir(filepath.Join(path, when), 0o700))
		id := snapshotID(t, s, "a")
		copyOf(t, s, id, base)()
		if _, err := os.Stat(filepath.Join(dir, id, "stray")); (err == nil) != want {
			t.Errorf("%s: the stray file: %v", when, err)
		}
		if left, err := filepath.Glob(filepath.Join(dir, "*"+half)); err != nil || len(left) != 1 {
			t.Errorf("%s: there is %v, %v", when, left, err)
		}
		return id
	}
	first := next("at first", "", false)
	check(t, stray(s.staging.byDir[dir].path))
	second := next("after a write to it", first, false)
	check(t, s.Amend("copy", second, stray))
	next("after a repair", second, true)
	next("from an older base", first, false)
}

// No change is synced here, so each is in memory only when the snapshot is asked for.
func TestEveryChangeIsSeen(t *testing.T) {
	s := open(t, small(t))
	dir := made(t, s, "a", 0)
	opened := func(name string, noCOW bool) *os.File {
		f, err := os.Create(filepath.Join(dir, name))
		check(t, err)
		t.Cleanup(func() { f.Close() })
		check(t, beneath.SetNoCOW(int(f.Fd()), noCOW))
		_, err = f.Write(make([]byte, 64<<10))
		check(t, err)
		return f
	}
	write := func(f *os.File) error { _, err := f.WriteAt([]byte("x"), 0); return err }
	f, noCOW, other := opened("file", false), opened("nocow", true), filepath.Join(dir, "other")
	mapped, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(t, err)
	defer unix.Munmap(mapped)
	var nested *os.File
	changes := []struct {
		name string
		do   func() error
	}{
		{"write", func() error { return write(f) }},
		{"write and fsync", func() error { return errors.Join(write(f), f.Sync()) }},
		{"write with NOCOW", func() error { return write(noCOW) }},
		{"mmap", func() error { mapped[1]++; return nil }},
		{"mmap again", func() error { mapped[1]++; return nil }},
		{"truncate", func() error { return f.Truncate(5000) }},
		{"fallocate", func() error { return unix.Fallocate(int(f.Fd()), 0, 0, 64<<10) }},
		{"chmod", func() error { return f.Chmod(0o640) }},
		{"utimes", func() error { return os.Chtimes(f.Name(), time.Unix(1, 0), time.Unix(1, 0)) }},
		{"xattr", func() error { return unix.Setxattr(f.Name(), "user.a", []byte("b"), 0) }},
		{"link", func() error { return os.Link(f.Name(), other) }},
		{"rename", func() error { return os.Rename(other, other+"2") }},
		{"unlink", func() error { return os.Remove(other + "2") }},
		{"subvolume", func() error { return makeSubvolume(other) }},
		{"create in it", func() error { nested = opened("other/file", false); return nil }},
		{"write in it", func() error { return write(nested) }},
	}
	last := snapshotID(t, s, "a")
	for _, c := range changes {
		check(t, c.do())
		id := snapshotID(t, s, "a")
		if id == last {
			t.Errorf("%s is not seen", c.name)
		}
		last = id
	}
	s.flushes = false
	if check(t, write(f)); snapshotID(t, s, "a") == last {
		t.Error("a write is not seen on a kernel that cannot flush")
	}
}

func TestQuotasOnlyWithASize(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	path := made(t, s, "a", 0)
	check(t, file(filepath.Join(path, "file"), 4<<20))
	are := func(when string, want bool) {
		t.Helper()
		check(t, s.count(t.Context()), s.keepCount(t.Context()), s.Sync())
		if on, err := Limits(s.top); err != nil || on != want {
			t.Fatalf("%s: quotas are on: %t, %v", when, on, err)
		}
		if used, err := s.Used("a"); err != nil || used>>20 != 4 {
			t.Errorf("%s: 4 MiB take %d bytes: %v", when, used, err)
		}
	}
	are("in a new pool", false)
	id := snapshotID(t, s, "a")
	for range 2 {
		check(t, s.Restore(t.Context(), "a", id))
		made(t, s, "a", 6<<20)
		check(t, s.Close(), unmount(s.top))
		s = open(t, cfg)
		are("with a size", true)
		if err := file(filepath.Join(path, "more"), 3<<20); !errors.Is(err, unix.EDQUOT) {
			t.Errorf("what was written before the size does not count: %v", err)
		}
		check(t, os.Remove(filepath.Join(path, "more")))
		made(t, s, "a", 0)
		are("without it", false)
	}
	check(t, at(s.top, startQuota), s.Close(), unmount(s.top))
	s = open(t, cfg)
	are("in a pool of an earlier version", false)

	made(t, s, "b", 1<<20)
	check(t, s.Remove(t.Context(), "b"))
	commitUntil(t, s, "dropped the last volume with a size", func() (bool, error) {
		check(t, s.dropQuotas())
		return Limits(s.top)
	}, false)
}

func TestMeterRests(t *testing.T) {
	s := open(t, small(t))
	path := made(t, s, "a", 0)
	for i := range 2500 {
		check(t, os.WriteFile(filepath.Join(path, strconv.Itoa(i)), make([]byte, 4096), 0o600))
	}
	check(t, s.Sync())
	_, err := s.Used("a")
	check(t, err)
	last := s.meter.readings["a"]
	<-last.done
	if used, err := s.Used("a"); err != nil || used != 2500*4096+last.metadata() || last.metadata() < smallTree {
		t.Fatalf("%d bytes with %d of metadata: %v", used, last.metadata(), err)
	}
	for _, tt := range []struct {
		commits uint64
		growth  int64
		after   time.Duration
		want    bool
	}{{0, 1 << 30, 48 * time.Hour, false}, {1, 0, time.Second, false}, {1, 0, time.Minute, true}, {1, 1 << 20, 0, true}} {
		now := last.trees[0]
		now.changed += tt.commits
		next := &reading{trees: []tree{now}, pool: tally{last.pool.bytes + tt.growth, last.pool.at.Add(tt.after)}}
		if last.outdated(next) != tt.want {
			t.Errorf("%+v does not hold", tt)
		}
	}
}

// The writer replaces its file in each round, and the pool has room for three of them.
func TestForgottenSnapshotsMakeRoom(t *testing.T) {
	cfg := small(t)
	cfg.Dir = disk(t, 170<<20)
	s := open(t, cfg)
	path, last := filepath.Join(made(t, s, "a", 0), "file"), ""
	for range 5 {
		check(t, file(path, 12<<20))
		id := snapshotID(t, s, "a")
		if last != "" {
			before := s.reclaimed.Load()
			old, err := subvolume(filepath.Join(s.top, "a", last))
			if check(t, err, s.Forget(t.Context(), "a", last)); s.reclaimed.Load() == before {
				t.Fatal("the kernel is not hurried")
			}
			for size := int64(1); size > 0; time.Sleep(10 * time.Millisecond) {
				check(t, at(s.top, func(f *os.File) (err error) { size, err = treeSize(f, old.id); return err }))
			}
		}
		last = id
	}
}

// Each round reads the pool after writing it. With relatime that is a commit of the journal below.
func TestReadingAPoolWritesNothing(t *testing.T) {
	cfg := small(t)
	cfg.Dir = disk(t, 170<<20)
	s, image := open(t, cfg), filepath.Join(cfg.Dir, "pool.img")
	check(t, os.Chtimes(image, time.Unix(1, 0), time.Time{}))
	_, err := s.Scrub(t.Context(), false)
	var stat unix.Stat_t
	if check(t, err, unix.Stat(image, &stat)); stat.Atim.Sec != 1 {
		t.Error("the image has a new access time")
	}
}

func TestWritesAreChargedToTheirVolumes(t *testing.T) {
	s := open(t, small(t))
	a, b, base := made(t, s, "a", 0), made(t, s, "b", 0), ""
	made(t, s, "idle", 0)
	for i := range 3 {
		check(t, file(filepath.Join(a, strconv.Itoa(i)), 1<<20), os.Mkdir(filepath.Join(b, strconv.Itoa(i)), 0o700))
		id := snapshotID(t, s, "a", "b", "idle")
		copyOf(t, s, id, base)()
		base = id
	}
	for name, want := range map[string]activity{"a": {3, 3 << 20}, "copy": {3, 3 << 20}, "b": {3, 3 << 12}, "idle": {1, 1 << 12}} {
		if got := s.wear.byVolume[name]; got.commits != want.commits || got.data > want.data { // less on a busy machine
			t.Errorf("%s is charged %+v, want %+v", name, got, want)
		}
	}
	all, err := s.Snapshots("a")
	check(t, err)
	for _, name := range []string{"a", "copy"} {
		if n, err := newData(t.Context(), filepath.Join(s.top, name), base, all[0].ID); err != nil || n != 2<<20 {
			t.Errorf("%s has got %d bytes since its first snapshot: %v", name, n, err)
		}
	}

	w := &wear{byVolume: map[string]activity{"log": {2, 100}, "database": {1, 700}, "gone": {1, 200}}}
	w.forget("gone")
	for written, want := range map[int64]map[string]int64{
		4*commitBytes + 5000: {"log": 4*commitBytes + 1000, "database": 2*commitBytes + 7000},
		4000:                 {"log": 4000, "database": 2000},
		0:                    {"log": 4*commitBytes + 200, "database": 2*commitBytes + 1400},
	} {
		if got := w.daily(written, 12*time.Hour); !maps.Equal(got, want) {
			t.Errorf("%d bytes in half a day: %v, want %v", written, got, want)
		}
	}
}
