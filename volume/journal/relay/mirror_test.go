package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// site has a gate with the volume v, its daemon, and the store of the peer h2.
type site struct {
	*testing.T
	*Journals
	gate   *gate.Gate
	volume *gate.Volume
	store  *journal.Store
	dir    string
	cut    atomic.Bool
	stop   func()
	files  int
}

func newSite(t *testing.T) *site {
	s := &site{T: t, dir: t.TempDir(), store: journal.NewStore(journal.Space{
		Journal: func(string) (int64, error) { return 1 << 40, nil },
		Volume:  func(string) (int64, error) { return 1 << 40, nil },
	})}
	must(0, s.store.Attach(s.dir))
	s.gate = gate.New("/run", func(v *gate.Volume, _ string) (func() error, error) {
		s.volume = v
		return func() error { return nil }, nil
	}, func() {})
	s.start()
	t.Cleanup(func() { s.stop(); _ = s.volume.Close() })
	must(0, s.Serve(t.Context(), "v", t.TempDir()))
	return s
}

func (s *site) Dial(bool) (net.Conn, error) {
	ours, theirs := net.Pipe()
	go s.gate.Serve(theirs)
	return ours, nil
}

// cable loses what is written while the site's is cut.
type cable struct {
	net.Conn
	site *site
}

func (c cable) Write(data []byte) (int, error) {
	if c.site.cut.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (s *site) start() {
	s.Journals = New(Config{Gate: s, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
		Connect: func(_ context.Context, _ string, volumes []string) (io.ReadWriteCloser, error) {
			ours, theirs := net.Pipe()
			go func() { _ = s.store.Receive(theirs, s.dir, volumes, func() error { return nil }) }()
			return cable{ours, s}, nil
		}})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s.stop = func() { synctest.Wait(); cancel(); <-done; synctest.Wait() }
	go func() { defer close(done); s.Journals.Run(ctx) }()
	synctest.Wait()
}

func (s *site) steer(m lifecycle.Mirroring) {
	m.Volumes = []string{"v"}
	s.Steer([]lifecycle.Mirroring{m})
	synctest.Wait()
}

func (s *site) create() {
	s.files++
	attr := journal.Attr{Mode: unix.S_IFREG | 0o600}
	must(0, s.volume.Change(func(apply gate.Maker) error {
		return apply(&journal.Change{Op: journal.Create, Path: fmt.Sprint(s.files), Attr: attr}, journal.NoFile)
	}))
}

// write creates a file and syncs it. The result tells whether that has returned.
func (s *site) write() (acknowledged func() bool) {
	s.create()
	var done atomic.Bool
	go func() { done.Store(s.volume.Sync().Wait(nil) == nil) }()
	return func() bool { synctest.Wait(); return done.Load() }
}

func heads(id string) journal.Heads { return journal.Heads{"v": {Epoch: 1, Snapshot: id}} }

func (s *site) snapshot(id string, failure error) {
	_, _ = s.Snapshot(s.Context(), []string{"v"}, func(context.Context) ([]lifecycle.Position, error) {
		return []lifecycle.Position{heads(id)["v"]}, failure
	})
	synctest.Wait()
}

func (s *site) arrive(id string) {
	s.store.Trim(heads(id), func(string) bool { return false })
	synctest.Wait()
}

func (s *site) h2() lifecycle.Mirror { return s.State(s.Mounts())["v"].Mirrors["h2"] }

func (s *site) want(is bool, what string) {
	s.Helper()
	if !is {
		s.Fatalf("not so: %s. h2 is %+v", what, s.h2())
	}
}

var h2 = []string{"h2"}

// mirrored is a site whose peer is required, and has the snapshot 1.
func mirrored(t *testing.T) *site {
	s := newSite(t)
	s.steer(lifecycle.Mirroring{Followers: h2, Required: h2})
	early := s.write()
	s.want(s.h2().Connected && !early(), "a sync waits for the first snapshot")
	s.snapshot("1", nil)
	s.want(!early() && !s.h2().Exact, "and until that has arrived")
	s.arrive("1")
	s.want(early() && s.h2() == lifecycle.Mirror{Following: true, Exact: true}, "then it returns")
	return s
}

func TestWhatIsAcknowledgedIsReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mirrored(t)
		s.want(s.write()(), "a write is acknowledged")
		s.snapshot("2", nil)
		s.want(s.write()(), "also before the next snapshot has arrived")
		dir := t.TempDir()
		must(0, s.store.Replay(t.Context(), heads("1"), "v", dir))
		s.want(len(must(os.ReadDir(dir))) == 2, "the replay has both")
		s.want(!s.write()(), "nothing is acknowledged after it")
	})
}

func TestChangesWithoutASyncAreSentAtOnceAndConfirmedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mirrored(t)
		s.create()
		time.Sleep(5 * time.Second)
		s.want(s.h2().Lag > 4*time.Second, "the change is not confirmed yet")
		time.Sleep(lifecycle.Every)
		s.want(s.h2().Lag == 0, "then it is")

		s.create()
		time.Sleep(2 * time.Millisecond)
		s.cut.Store(true)
		time.Sleep(time.Minute)
		s.want(s.h2().Lag >= time.Minute && !s.h2().Stalled, "a silent peer lags, and holds nobody up")
		dir := t.TempDir()
		must(0, s.store.Replay(t.Context(), heads("1"), "v", dir))
		s.want(len(must(os.ReadDir(dir))) == 2, "it has the change from just before the cut")
	})
}

func TestAStalledPeerIsWaitedForUntilItIsNotRequired(t *testing.T) {
	for _, next := range []lifecycle.Mirroring{{}, {Required: h2, Lenient: true}} {
		synctest.Test(t, func(t *testing.T) {
			s := mirrored(t)
			s.cut.Store(true)
			write := s.write()
			time.Sleep(time.Minute)
			s.want(!write() && s.h2().Stalled, "the sync waits")
			s.steer(lifecycle.Mirroring{Held: true})
			s.want(!write(), "also while the volume is held")
			s.steer(lifecycle.Mirroring{Required: h2})
			time.Sleep(patience)
			s.steer(next)
			s.want(write() && !s.h2().Exact, "then it goes on alone")
		})
	}
}

func TestAHeadWithoutAMarkEndsTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mirrored(t)
		s.snapshot("2", errors.New("the ledger cannot be written"))
		s.arrive("2")
		write := s.write()
		time.Sleep(time.Second)
		s.want(!write() && s.h2().Connected, "a sync waits for the next session")
		s.snapshot("3", nil)
		s.arrive("3")
		s.want(write(), "which has it")
	})
}

func TestWithoutADaemonOnlyALoneVolumeGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mirrored(t)
		s.stop()
		write := s.write()
		s.start()
		s.want(!write() && len(s.Mounts()) == 1, "a mirrored volume waits, and stays served")
		s.steer(lifecycle.Mirroring{})
		s.want(write() && s.Settled(), "the next daemon lets it go")
		s.stop()
		s.want(s.write()(), "then it needs no daemon")
	})
}

func TestASnapshotFailsIfItsHoldEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mirrored(t)
		_, err := s.Snapshot(t.Context(), []string{"v"}, func(ctx context.Context) ([]lifecycle.Position, error) {
			return make([]lifecycle.Position, 1), shelf.Frozen(ctx, nil, []string{"v"}, func(bool) error { s.Steer(nil); return nil })
		})
		s.want(err != nil, "its volumes may not be of one moment")
	})
}
