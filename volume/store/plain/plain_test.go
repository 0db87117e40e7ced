package plain

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }

func config(dir string) Config {
	return Config{Dir: dir, Freeze: func(context.Context, string) (func() error, bool, error) {
		return func() error { return nil }, false, nil
	}}
}

func open(t *testing.T, cfg Config) *Store {
	t.Helper()
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// onXFS is a directory on a file system where files share blocks.
func onXFS(t *testing.T) string {
	t.Helper()
	privileged.Require(t)
	if _, err := exec.LookPath("mkfs.xfs"); err != nil {
		t.Skip("mkfs.xfs is missing")
	}
	dir := t.TempDir()
	image, top := filepath.Join(dir, "image"), filepath.Join(dir, "top")
	err := errors.Join(os.Mkdir(top, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, 400<<20))
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{{"mkfs.xfs", "-q", image}, {"mount", "-o", "loop", image, top}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Skipf("%v: %v: %s", command, err, out)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(top, 0); err != nil {
			t.Error(err)
		}
	})
	return top
}

func TestStore(t *testing.T) {
	cfg := config(t.TempDir())
	volumetest.Run(t, func(t *testing.T) volume.Store { return open(t, cfg) })
}

func TestSnapshots(t *testing.T) {
	for name, dir := range map[string]func(*testing.T) string{"here": (*testing.T).TempDir, "xfs": onXFS} {
		t.Run(name, func(t *testing.T) {
			cfg := config(dir(t))
			volumetest.RunSnapshots(t, func(t *testing.T) volume.Snapshotter { return open(t, cfg) })
		})
	}
}

func TestGroups(t *testing.T) {
	pod := new(volumetest.Pod)
	volumetest.RunGroups(t, open(t, Config{Dir: t.TempDir(), Freeze: pod.Freeze}), pod)
}

// Machines with btrfs and without have copies for each other.
func TestBetweenKinds(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	other, err := btrfs.Open(btrfs.Config{Dir: dir, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Step: 128 << 20, Reserve: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(other.Close(), unix.Unmount(filepath.Join(dir, "pool"), 0)); err != nil {
			t.Error(err)
		}
	})
	s := open(t, config(t.TempDir()))
	volumetest.RunBetween(t, other, s)
	volumetest.RunOddTrees(t, other, s)
	volumetest.RunOddTrees(t, s, other)
}

// Writers stand still while the files are copied, and go on after that, also if it takes too long.
func TestFreeze(t *testing.T) {
	cfg := config(t.TempDir())
	var still, frozen int
	cfg.Freeze = func(_ context.Context, name string) (func() error, bool, error) {
		still++
		frozen++
		return func() error { frozen--; return nil }, true, nil
	}
	s := open(t, cfg)
	if err := s.Create(t.Context(), "a", 0); err != nil {
		t.Fatal(err)
	}
	first, err := s.Snapshot(t.Context(), "a")
	if err != nil || still != 1 || frozen != 0 {
		t.Errorf("a snapshot: %v, %d times frozen, %d times still", err, still, frozen)
	}
	if again, err := s.Snapshot(t.Context(), "a"); again != first || err != nil || still != 1 {
		t.Errorf("nothing has changed: %v, %v, %d times frozen", again, err, still)
	}
	path, err := s.Path("a")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(path, "file"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	freeze := cfg.Freeze
	s.cfg.Freeze = func(ctx context.Context, name string) (func() error, bool, error) {
		cancel()
		return freeze(ctx, name)
	}
	if _, err := s.Snapshot(ctx, "a"); !errors.Is(err, context.Canceled) || frozen != 0 {
		t.Errorf("a snapshot that was cut off: %v, %d still frozen", err, frozen)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 3 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// A pod that stood still for too long is left alone, until it stops.
func TestSpared(t *testing.T) {
	cfg, used := config(t.TempDir()), true
	cfg.Freeze = func(context.Context, string) (func() error, bool, error) {
		return func() error { return nil }, used, nil
	}
	s := open(t, cfg)
	if err := s.Create(t.Context(), "a", 0); err != nil {
		t.Fatal(err)
	}
	s.spared["a"] = time.Now().Add(time.Minute)
	if _, err := s.Snapshot(t.Context(), "a"); !errors.Is(err, errLong) {
		t.Errorf("while its pod runs: %v", err)
	}
	used = false
	if _, err := s.Snapshot(t.Context(), "a"); err != nil {
		t.Errorf("when it has stopped: %v", err)
	}
}

// Of a large file that shares its blocks with what it was, only what differs is read.
func TestSharedBlocks(t *testing.T) {
	s := open(t, config(onXFS(t)))
	if err := s.Create(t.Context(), "a", 0); err != nil {
		t.Fatal(err)
	}
	path, err := s.Path("a")
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(path, "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size, changed = 32 << 20, 20<<20 + 4096
	var snapshots [2]*os.File
	for i := range snapshots {
		data := make([]byte, size)
		if i > 0 {
			data = data[:4096]
		}
		data[0] = byte(i + 1)
		if _, err := f.WriteAt(data, int64(i*changed)); err != nil {
			t.Fatal(err)
		}
		taken, err := s.Snapshot(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if snapshots[i], err = os.Open(filepath.Join(filepath.Dir(path), taken.ID, "large")); err != nil {
			t.Fatal(err)
		}
		defer snapshots[i].Close()
	}
	total := int64(0)
	for _, r := range beneath.Shared(snapshots[0], snapshots[1]) {
		if total += r.End - r.Begin; r.Begin < changed+4096 && r.End > changed {
			t.Errorf("what has changed is said to be shared: %v", r)
		}
	}
	if total < size*9/10 {
		t.Errorf("%d of %d bytes are shared", total, size)
	}
}
