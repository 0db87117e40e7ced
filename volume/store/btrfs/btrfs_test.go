package btrfs

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) {
	helperRole(os.Args[1:])
	os.Exit(volumetest.Main(m))
}

// small is a pool that btrfs can just work with: 47 MB can be written to it. The test runs beside
// others from here on, because most of its time it waits for the disk.
func small(t *testing.T) Config {
	privileged.Require(t)
	t.Parallel()
	return Config{Dir: filepath.Join(t.TempDir(), "volumes"), Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Step: 128 << 20, Reserve: 1}
}

// open is a store that ends with the test.
func open(t *testing.T, cfg Config) *Store {
	t.Helper()
	privileged.Require(t)
	s, err := openStore(cfg, 24*time.Hour) // tests count by themselves
	if err != nil {
		t.Fatal(err)
	}
	s.dryRun = time.Hour // on a slow machine it would be cut short, and a send take a second attempt
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := unmount(s.top); err != nil && err != unix.EINVAL { // another one has unmounted it
			t.Error(err)
		}
	})
	return s
}

// unmount waits for programs that other tests start: until they run, they have what this process has open.
func unmount(path string) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		if err := unix.Unmount(path, 0); err != unix.EBUSY || time.Now().After(deadline) {
			return err
		}
	}
}

func TestStore(t *testing.T) {
	cfg := small(t)
	volumetest.Run(t, func(t *testing.T) volume.Store { return open(t, cfg) })
}

func TestSnapshots(t *testing.T) {
	cfg := small(t)
	volumetest.RunSnapshots(t, func(t *testing.T) volume.Snapshotter { return open(t, cfg) })
}

func TestGroups(t *testing.T) {
	cfg, pod := small(t), new(volumetest.Pod)
	cfg.Freeze = pod.Freeze
	volumetest.RunGroups(t, open(t, cfg), pod)
}
