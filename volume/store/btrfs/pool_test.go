package btrfs

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
)

func TestGrowth(t *testing.T) {
	const full = -1
	for _, tt := range []struct {
		why  string
		host int64
		free room
		want int64
	}{
		{"the first size on an SD card", 20 * gib, room{}, 1280 * mib},
		{"the first size on a large disk", 900 * gib, room{}, 8 * gib},
		{"a small disk", 4 * gib, room{}, gib},
		{"there is enough", 20 * gib, room{data: gib, metadata: gib}, 0},
		{"little is left", 20 * gib, room{data: 400 * mib, metadata: gib}, 1280 * mib},
		{"little is left for metadata", 20 * gib, room{data: gib, metadata: 70 * mib}, 1280 * mib},
		{"the disk has less than a step", 700 * mib, room{data: 100 * mib, metadata: gib}, 688 * mib},
		{"the disk has next to nothing", 300 * mib, room{data: 100 * mib, metadata: gib}, full},
		{"the disk has nothing", 0, room{}, full},
		{"the disk has nothing, and nothing is needed", 0, room{data: gib, metadata: gib}, 0},
	} {
		if got, err := growth(tt.host, tt.free, 0); got != max(tt.want, 0) || (err != nil) != (tt.want == full) {
			t.Errorf("%s: it grows by %d MiB, %v; want %d", tt.why, got/mib, err, tt.want/mib)
		}
	}
}

// file writes one and waits for the disk.
func file(path string, size int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(bytes.Repeat([]byte("x"), size)); err != nil {
		return err
	}
	return f.Sync()
}

func made(t *testing.T, s *Store, name string, size int64) string {
	t.Helper()
	if err := s.Create(t.Context(), name, size); err != nil {
		t.Fatal(err)
	}
	path, err := s.Path(name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func gaugeOf(t *testing.T, s *Store) *gauge {
	t.Helper()
	g, err := openGauge(s.top)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.close)
	return g
}

func TestPoolGrows(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	path, g := made(t, s, "a", 0), gaugeOf(t, s)
	if err := file(filepath.Join(path, "a"), 6<<20); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if free, err := g.room(); err != nil || time.Now().After(deadline) {
			t.Fatalf("the pool did not grow: %v, %v", free, err)
		} else if free.data > 100<<20 {
			break
		}
	}
	if err := file(filepath.Join(path, "b"), 45<<20); err != nil {
		t.Errorf("more than there was room for at first: %v", err)
	}
}

func TestTrimmedPoolIsAllocatedAgain(t *testing.T) {
	cfg := small(t)
	cfg.Step = 256 << 20
	s := open(t, cfg)
	if out, err := exec.Command("fstrim", s.top).CombinedOutput(); err != nil {
		t.Skipf("the pool cannot be trimmed: %v: %s", err, out)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		var stat unix.Stat_t
		if err := unix.Stat(filepath.Join(cfg.Dir, "pool.img"), &stat); err != nil || time.Now().After(deadline) {
			t.Fatalf("%d of %d bytes are allocated: %v", stat.Blocks*512, stat.Size, err)
		} else if stat.Blocks*512 >= stat.Size-growUnit {
			return
		}
	}
}

// ZFS reserves nothing, and only holds each request against its free space.
func TestAllocationOnZFS(t *testing.T) {
	const size, free int64 = 10<<30 + 4096, 200 << 20
	var end int64
	err := inPieces(size, func(from, length int64) error {
		if length > free || from != end {
			return unix.ENOSPC
		}
		end += length
		return nil
	})
	if err != nil || end != size {
		t.Errorf("%d bytes are allocated: %v", end, err)
	}
}

// What fsyncs use up until the next commit has to be seen in time. See mustCommit.
func TestCommitsEarly(t *testing.T) {
	s := open(t, small(t))
	f, err := os.Create(filepath.Join(made(t, s, "a", 0), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for range 20 {
		if _, err := f.WriteAt([]byte("x"), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	g := gaugeOf(t, s)
	before, err := g.room()
	if err != nil || before.pinned < 20*4096 || before.log < before.pinned || mustCommit(before) || !mustCommit(room{log: before.pinned - 1, pinned: before.pinned}) {
		t.Errorf("after 20 fsyncs: %+v, %v", before, err)
	}
	if err := at(s.top, commit); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if now, err := g.room(); err != nil || time.Now().After(deadline) {
			t.Fatalf("a commit does not help: %+v, %v", now, err)
		} else if now.pinned < before.pinned/2 {
			return
		}
	}
}

func TestFullPool(t *testing.T) {
	cfg := small(t)
	s, ctx := open(t, cfg), t.Context()
	if err := s.Close(); err != nil { // it does not grow
		t.Fatal(err)
	}
	path, other := made(t, s, "a", 0), made(t, s, "b", 0)
	if err := file(filepath.Join(other, "kept"), 10<<20); err != nil {
		t.Fatal(err)
	}
	snapshot, err := s.Snapshot(ctx, "b")
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if err := s.Send(ctx, "b", snapshot.ID, "", &stream); err != nil {
		t.Fatal(err)
	}
	if err := file(filepath.Join(path, "large"), 100<<20); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a write to a full pool: %v", err)
	}
	if _, err := s.Receive(ctx, "c", &stream); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a copy for a full pool: %v", err)
	}
	if names, err := s.List(); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("there is %v, %v", names, err)
	}
	if err := os.Remove(filepath.Join(path, "large")); err != nil {
		t.Error(err)
	}
	if err := file(filepath.Join(path, "small"), 1<<20); err != nil {
		t.Errorf("after something was deleted: %v", err)
	}
}

func TestFullVolume(t *testing.T) {
	s, ctx := open(t, small(t)), t.Context()
	path, other := made(t, s, "a", 5<<20), made(t, s, "b", 5<<20)
	for i := range 3 {
		if err := file(filepath.Join(path, "file"), 3<<20); err != nil {
			t.Errorf("what only snapshots have counts for the volume: %v", err)
		}
		if _, err := s.Snapshot(ctx, "a"); err != nil {
			t.Error(i, err)
		}
	}
	for growth, want := range map[int64]int64{1: 0, 4: 2} {
		if excess, err := Excess(path, growth<<20); err != nil || excess>>20 != want {
			t.Errorf("%d MiB more are %d bytes too many, want %d MiB: %v", growth, excess, want, err)
		}
	}
	if err := file(filepath.Join(path, "more"), 3<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume: %v", err)
	}
	if err := file(filepath.Join(other, "file"), 3<<20); err != nil {
		t.Errorf("another volume is full, and here is no room: %v", err)
	}
	if err := errors.Join(os.Remove(filepath.Join(path, "more")), file(filepath.Join(path, "small"), 1<<20)); err != nil {
		t.Errorf("room is made in a full volume: %v", err)
	}
	full, err := s.Snapshot(ctx, "a")
	if err != nil {
		t.Errorf("a snapshot of a full volume: %v", err)
	}
	if err := s.Restore(ctx, "a", full.ID); err != nil {
		t.Fatal(err)
	}
	if err := file(filepath.Join(path, "again"), 3<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume that was restored: %v", err)
	}
	made(t, s, "a", 10<<20)
	if err := file(filepath.Join(path, "again"), 3<<20); err != nil {
		t.Errorf("after it was given more room: %v", err)
	}
}

// loops are the devices that an image has.
func loops(t *testing.T, cfg Config) (devices []string) {
	t.Helper()
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if path, err := os.ReadFile(f); err == nil && strings.TrimSpace(string(path)) == filepath.Join(cfg.Dir, "pool.img") {
			devices = append(devices, f)
		}
	}
	return devices
}

func TestOpenAgain(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	path := made(t, s, "a", 0)
	kept := filepath.Join(path, "kept")
	if err := os.WriteFile(filepath.Join(s.top, "note"), []byte("of somebody else"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		when   string
		before func() error
	}{
		{"after a restart of the daemon, which pods outlive", func() error { return nil }},
		{"after a reboot", func() error { return unmount(s.top) }},
		{"unmounted, with a device that something still uses", func() error {
			image, err := os.Open(filepath.Join(cfg.Dir, "pool.img"))
			if err != nil {
				return err
			}
			device, err := attached(image)
			t.Cleanup(func() { device.Close(); image.Close() })
			if err != nil {
				return err
			}
			return unmount(s.top)
		}},
	} {
		if err := file(kept, 100); err != nil {
			t.Fatalf("%s: %v", tt.when, err)
		}
		if err := errors.Join(s.Close(), tt.before()); err != nil {
			t.Fatalf("%s: %v", tt.when, err)
		}
		s = open(t, cfg)
		if info, err := os.Stat(kept); err != nil || info.Size() != 100 {
			t.Errorf("%s: %v", tt.when, err)
		}
		if devices := loops(t, cfg); len(devices) != 1 {
			t.Errorf("%s the image has the devices %v", tt.when, devices)
		}
	}
}

// What a power loss leaves half done is gone, and the rest is there.
func TestLeftovers(t *testing.T) {
	cfg := small(t)
	s, ctx := open(t, cfg), t.Context()
	path := made(t, s, "a", 0)
	if err := file(filepath.Join(path, "kept"), 100); err != nil {
		t.Fatal(err)
	}
	snapshot, err := s.Snapshot(ctx, "a")
	if err != nil {
		t.Fatal(err)
	}
	later := volume.NewSnapshot(time.Now(), snapshot)
	image := filepath.Join(cfg.Dir, "pool.img")
	for _, err := range []error{
		s.Close(),
		copySubvolume(path, path+half, 0), // a restore
		copySubvolume(path, filepath.Join(s.top, "a", later.ID)+half, readOnly), // a received snapshot
		os.Mkdir(filepath.Join(s.top, "b"), 0o700),
		makeSubvolume(filepath.Join(s.top, "b", later.ID) + half), // the first of a volume
		os.Mkdir(filepath.Join(s.top, "c"+doomed), 0o700),
		makeSubvolume(filepath.Join(s.top, "c"+doomed, files)), // a removal
		unmount(s.top),
		os.WriteFile(image+".new", []byte("an image that was not finished"), 0o600),
		forWriting(image, func(f *os.File) error { // two times of growth: btrfs was not told of the first, and the second had begun
			return errors.Join(f.Truncate(400<<20), unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 400<<20, 128<<20))
		}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	s = open(t, cfg)
	if names, err := s.List(); err != nil || !slices.Equal(names, []string{"a"}) {
		t.Errorf("there is %v, %v", names, err)
	}
	if _, err := os.Stat(filepath.Join(path, "kept")); err != nil {
		t.Error(err)
	}
	if all, err := s.Snapshots("a"); err != nil || !slices.Equal(all, []volume.Snapshot{snapshot}) {
		t.Errorf("its snapshots are %v, %v", all, err)
	}
	for dir, want := range map[string]int{cfg.Dir: 2, s.top: 1, filepath.Join(s.top, "a"): 2} {
		if left, err := os.ReadDir(dir); err != nil || len(left) != want {
			t.Errorf("in %s is %v, %v", dir, left, err)
		}
	}
	if err := s.Close(); err != nil { // it may have grown since
		t.Error(err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(image, &stat); err != nil || stat.Size < 400<<20 || stat.Blocks*512 < stat.Size || stat.Blocks*512 > stat.Size+4<<20 {
		t.Errorf("the image of %d MiB has %d allocated, %v", stat.Size>>20, stat.Blocks*512>>20, err)
	}
	err = at(s.top, func(f *os.File) error {
		device, err := deviceOf(f)
		if int64(device.size) != stat.Size {
			t.Errorf("btrfs uses %d bytes of the image, which has %d", device.size, stat.Size)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// forWriting is at, for a file that is written to.
func forWriting(path string, do func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}

func TestDamagedImage(t *testing.T) {
	for name, damage := range map[string]func(*os.File) error{
		"overwritten": func(f *os.File) error { // all copies of the first block
			_, err := f.WriteAt(make([]byte, 4096), 64<<10)
			_, err2 := f.WriteAt(make([]byte, 4096), 64<<20)
			return errors.Join(err, err2)
		},
		"cut short": func(f *os.File) error { return f.Truncate(100 << 20) },
		"empty":     func(f *os.File) error { return f.Truncate(0) },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := small(t)
			s := open(t, cfg)
			image := filepath.Join(cfg.Dir, "pool.img")
			if err := errors.Join(s.Close(), unmount(s.top), forWriting(image, damage)); err != nil {
				t.Fatal(err)
			}
			before, err := os.Stat(image)
			if err != nil {
				t.Fatal(err)
			}
			_, err = Open(cfg)
			if damaged := new(DamagedError); !errors.As(err, &damaged) || damaged.Image != image {
				t.Errorf("opened with %v", err)
			}
			if after, err := os.Stat(image); err != nil || after.Size() != before.Size() {
				t.Errorf("the damaged image became %v, %v", after, err)
			}
		})
	}
}

// On btrfs no image is needed. Here it is the pool of another store.
func TestDirectoryOnBtrfs(t *testing.T) {
	cfg := small(t)
	below := open(t, cfg)
	cfg.Dir = filepath.Join(below.top, "dir")
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	path := made(t, s, "a", 10<<20)
	if err := file(filepath.Join(path, "large"), 20<<20); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("a write to a full volume: %v", err)
	}
	if _, err := s.Snapshot(t.Context(), "a"); err != nil {
		t.Error(err)
	}
	if entries, err := os.ReadDir(cfg.Dir); err != nil || len(entries) != 1 {
		t.Errorf("there is %v, %v", entries, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Any process may make subvolumes in its volume, and have them read-only.
func TestSubvolumesOfPods(t *testing.T) {
	s, ctx := open(t, small(t)), t.Context()
	path := made(t, s, "a", 0)
	for _, err := range []error{
		makeSubvolume(filepath.Join(path, "x")),
		makeSubvolume(filepath.Join(path, "x", "y")),
		copySubvolume(filepath.Join(path, "x"), filepath.Join(path, "x", "z"), readOnly),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	first, err := s.Snapshot(ctx, "a")
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if err := s.Send(ctx, "a", first.ID, "", &stream); err != nil {
		t.Error(err)
	}
	if _, err := s.Receive(ctx, "b", &stream); err != nil {
		t.Error(err)
	}
	if err := errors.Join(s.Restore(ctx, "a", first.ID), s.Remove(ctx, "a"), s.Remove(ctx, "b")); err != nil {
		t.Error(err)
	}
}

// mkfs.btrfs can fail by what happens to other mounts. Here it fails once, after it has written.
func TestFormattingIsTriedAgain(t *testing.T) {
	privileged.Require(t) // only its PATH has the program
	program, err := exec.LookPath("mkfs.btrfs")
	check(t, err)
	dir := t.TempDir()
	script := "#!/bin/sh\n" + program + ` "$@" && test -e "$0.ran" || { touch "$0.ran"; exit 1; }`
	check(t, os.WriteFile(filepath.Join(dir, "mkfs.btrfs"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	image := filepath.Join(dir, "image")
	if err := mkfs(image); err == nil || !strings.Contains(err.Error(), "No such file") {
		t.Errorf("a lasting failure is reported as %v", err)
	}
	check(t, os.Remove(filepath.Join(dir, "mkfs.btrfs.ran")))
	sh(t, `truncate -s 256M "$0"`, image)
	check(t, mkfs(image))
}
