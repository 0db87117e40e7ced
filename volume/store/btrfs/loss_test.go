package btrfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// disk is a small file system of its own for a test, with ext4.
func disk(t *testing.T, size int64) string {
	t.Helper()
	privileged.Require(t)
	image, dir := filepath.Join(t.TempDir(), "disk.img"), t.TempDir()
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", "-m", "0", "-b", "4096", image).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	device, err := attach(f)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if err := unix.Mount(device.Name(), dir, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unmount(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// A machine whose disk is full goes on to write to its volumes while the pool has room, and the pool grows when the disk has.
func TestFullDisk(t *testing.T) {
	cfg := small(t)
	below := disk(t, 400<<20)
	cfg.Dir = filepath.Join(below, "volumes")
	s := open(t, cfg)
	path, other := made(t, s, "a", 0), made(t, s, "b", 0)
	if err := file(filepath.Join(other, "kept"), 1<<20); err != nil {
		t.Fatal(err)
	}
	filler := filepath.Join(below, "filler")
	if err := file(filler, 400<<20); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the disk should be full: %v", err)
	}
	written := 0
	for ; ; written++ {
		err := file(filepath.Join(path, fmt.Sprint(written)), 1<<20)
		if errors.Is(err, unix.ENOSPC) {
			break
		}
		if err != nil || written > 400 {
			t.Fatalf("%d MiB were written, then: %v", written, err)
		}
	}
	if written < 30 {
		t.Errorf("only %d MiB could be written to the volume on a full disk", written)
	}
	if _, err := s.Snapshot(t.Context(), "b"); err != nil {
		t.Errorf("a snapshot of another volume: %v", err)
	}
	if data, err := os.ReadFile(filepath.Join(other, "kept")); err != nil || len(data) != 1<<20 {
		t.Errorf("another volume has %d bytes: %v", len(data), err)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(4 * longPause); ; time.Sleep(100 * time.Millisecond) {
		err := file(filepath.Join(path, "more"), 20<<20)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the disk has room again: %v", err)
		}
	}
}

// After a power cut at any moment the pool opens, with all that was on the disk.
func TestPowerCut(t *testing.T) {
	cfg := small(t)
	s := open(t, cfg)
	made(t, s, "a", 0)
	if err := errors.Join(s.Close(), unmount(s.top)); err != nil {
		t.Fatal(err)
	}
	// The pool goes on in a copy on another btrfs, which can copy it as it is at one moment.
	large := cfg
	large.Dir, large.Step = t.TempDir(), 640<<20
	below := open(t, large)
	image := func(name string) (dir string, f *os.File) {
		dir = filepath.Join(below.top, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		f, err := os.Create(filepath.Join(dir, "pool.img"))
		if err != nil {
			t.Fatal(err)
		}
		return dir, f
	}
	dir, running := image("running")
	defer running.Close()
	from, err := os.Open(filepath.Join(cfg.Dir, "pool.img"))
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	if _, err := io.Copy(running, from); err != nil {
		t.Fatal(err)
	}
	cfg.Dir = dir
	s = open(t, cfg)
	path, err := s.Path("a")
	if err != nil {
		t.Fatal(err)
	}

	// A writer notes what is on the disk, while snapshots come and go.
	var onDisk atomic.Int64
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- func() error {
			f, err := os.Create(filepath.Join(path, "log"))
			if err != nil {
				return err
			}
			defer f.Close()
			for n := int64(0); ; n++ {
				select {
				case <-stop:
					return nil
				default:
				}
				if _, err := fmt.Fprintf(f, "%09d\n", n); err != nil {
					return err
				}
				if err := f.Sync(); err != nil {
					return err
				}
				onDisk.Store(n + 1)
			}
		}()
	}()
	type cut struct {
		dir   string
		lines int64
	}
	var cuts []cut
	many := 4
	if !testing.Short() {
		many = 40
	}
	for onDisk.Load() == 0 { // without a line there is nothing to lose
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(time.Millisecond):
		}
	}
	for n := range many {
		time.Sleep(time.Duration(rand.IntN(150)) * time.Millisecond)
		taken, err := s.Snapshot(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if n%2 == 1 {
			if err := s.Forget(t.Context(), "a", taken.ID); err != nil {
				t.Fatal(err)
			}
		}
		dir, f := image(fmt.Sprint("cut", n))
		cuts = append(cuts, cut{dir, onDisk.Load()})
		if err := errors.Join(unix.IoctlFileClone(int(f.Fd()), int(running.Fd())), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	if err := errors.Join(<-ended, s.Close(), unmount(s.top)); err != nil {
		t.Fatal(err)
	}

	for _, c := range cuts {
		cfg.Dir = c.dir
		s := open(t, cfg)
		path, err := s.Path("a")
		if err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(filepath.Join(path, "log"))
		if lines := int64(bytes.Count(data, []byte("\n"))); err != nil || lines < c.lines || lines == 0 {
			t.Errorf("%d lines were on the disk, there are %d: %v", c.lines, lines, err)
		}
		if err := file(filepath.Join(path, "after"), 1<<20); err != nil {
			t.Error(err)
		}
		if _, err := s.Snapshot(t.Context(), "a"); err != nil {
			t.Error(err)
		}
		if err := errors.Join(s.Close(), unmount(s.top)); err != nil { // the others have the same ID
			t.Fatal(err)
		}
	}
}
