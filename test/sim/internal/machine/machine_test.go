package machine

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
	"github.com/rundigitalplatform/rookery/test/sim/internal/syncs"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

// The tests of this package hold each part of the simulated machine and the real one to one suite. That of the runtime is
// runtime/runtimetest, and that of the sockets is in package lan.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "guard" {
		if err := fence.Guard(os.Args[2], slog.Default()); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(volumetest.Main(m))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const image = "localhost/idle:1"

// simulated is a machine in real time.
func simulated(t *testing.T) (*Machine, *Process) {
	idle := func(c *Container) int {
		for c.Sleep(time.Hour) {
		}
		return 0
	}
	m, err := New(Config{
		Name: "h1", Dir: t.TempDir(), Synced: syncs.Copies(t.TempDir()), Port: lan.New(netip.MustParsePrefix("192.0.2.0/24")).Add(),
		Programs: map[string]Program{image: idle}, Log: slog.New(slog.DiscardHandler),
	})
	must(t, err)
	t.Cleanup(m.PowerOff)
	return m, m.Start()
}

// volume/store/btrfs passes the same suite.
func TestPool(t *testing.T) {
	t.Parallel()
	opener := func() func(*testing.T) volume.Snapshotter {
		m, p := simulated(t)
		return func(t *testing.T) volume.Snapshotter {
			store, err := p.Disks.OpenPool(btrfs.Config{Dir: m.DataDir()})
			must(t, err)
			return store
		}
	}
	open := opener()
	volumetest.Run(t, func(t *testing.T) volume.Store { return open(t) })
	volumetest.RunSnapshots(t, opener())
}

func TestSystem(t *testing.T) {
	_, p := simulated(t)
	for name, s := range map[string]system.System{"real": system.Linux{}, "simulated": p.System} {
		t.Run(name, func(t *testing.T) {
			boot, before := s.Boot(), s.Uptime()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			must(t, s.WatchClock(ctx, func() {}))
			if passed := s.Uptime() - before; boot == "" || s.Boot() != boot || passed < 10*time.Millisecond {
				t.Errorf("the boot %q is %q after %s", boot, s.Boot(), passed)
			}
			cpus, memory := s.Size()
			space, err := s.Space(t.TempDir() + "/not/yet/made")
			if err != nil || cpus < 1 || memory < 1<<20 || space.Free <= 0 || space.Free > space.Size {
				t.Errorf("%d processors, %d bytes, %+v, %v", cpus, memory, space, err)
			}
		})
	}
}
