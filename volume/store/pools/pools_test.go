package pools

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) { os.Exit(volumetest.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// peer has the pool big beside the default one, both without btrfs.
type peer struct {
	*Set
	t      *testing.T
	root   string
	store  Store
	pod    volumetest.Pod
	wanted sync.Map // pools by volume; "" for all others
	step   func()   // is called around each change of a store; may be nil
	stop   func()
}

func newPeer(t *testing.T) *peer {
	p := &peer{t: t, root: filepath.Join(t.TempDir(), "root"), stop: func() {}}
	must(t, os.MkdirAll(p.path("big"), 0o700))
	p.start()
	t.Cleanup(func() { p.stop() })
	must(t, p.Add("big", p.path("big")))
	return p
}

func (p *peer) path(names ...string) string { return filepath.Join(p.root, filepath.Join(names...)) }

func (p *peer) start() {
	p.stop()
	set, err := New(Config{
		Dir: p.path("data"), Freeze: p.pod.Freeze, Changed: func() {}, Log: slog.New(slog.DiscardHandler),
		Room: func(string) (int64, error) { return 1 << 20, nil }, JournalRoom: func(string) (int64, error) { return 1 << 20, nil },
		Open: func(dir string) (Store, error) {
			store, err := plain.Open(plain.Config{Dir: dir, Freeze: p.pod.Freeze})
			return &stepping{store, p}, err
		},
		Wanted: func(name string) (string, bool) {
			for _, key := range []string{name, ""} {
				if pool, is := p.wanted.Load(key); is {
					return pool.(string), true
				}
			}
			return "", false
		},
	})
	must(p.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = set.Run(ctx) }) // it has no error
	p.Set, p.stop = set, func() { cancel(); running.Wait() }
	p.store, err = set.Replicated()
	must(p.t, err)
}

type stepping struct {
	*plain.Store
	p *peer
}

func (p *peer) around(do func() error) error {
	if p.step != nil {
		p.step()
		defer p.step()
	}
	return do()
}

func (s *stepping) Clone(ctx context.Context, name, from, id string) error {
	return s.p.around(func() error { return s.Store.Clone(ctx, name, from, id) })
}

func (s *stepping) Restore(ctx context.Context, name, id string) error {
	return s.p.around(func() error { return s.Store.Restore(ctx, name, id) })
}

func (s *stepping) Remove(ctx context.Context, name string) error {
	return s.p.around(func() error { return s.Store.Remove(ctx, name) })
}

// users write once more before they stop.
type users struct {
	p    *peer
	last func()
}

func (u users) Stop(context.Context) error {
	if u.last != nil {
		u.last()
	}
	return nil
}

func (u users) Hold(_ context.Context, do func() error) error { return u.p.around(do) }

// settle does all that is due.
func (p *peer) settle(u users) {
	p.t.Helper()
	u.p = p
	for _, m := range p.Pending([]string{"db", "cache"}) {
		must(p.t, p.Move(p.t.Context(), m, 0, u))
	}
	if failed := p.Tidy(p.t.Context()); len(failed) > 0 {
		p.t.Fatal(failed)
	}
}

func (p *peer) write(s volume.Store, name, text string) {
	p.t.Helper()
	must(p.t, s.Create(p.t.Context(), name, 0))
	dir, err := s.Path(name)
	must(p.t, err)
	must(p.t, os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600))
}

func (p *peer) reads(s volume.Store, name, want string) {
	p.t.Helper()
	dir, err := s.Path(name)
	must(p.t, err)
	if text, err := os.ReadFile(filepath.Join(dir, "file")); string(text) != want {
		p.t.Fatalf("%s has %q, want %q: %v", dir, text, want, err)
	}
}

// holds wants exactly these directories of volumes, as POOL/VOLUME.
func (p *peer) holds(want ...string) {
	p.t.Helper()
	var got []string
	for _, pattern := range []string{"*/local/*", "*/replicated/plain/*"} {
		found, _ := filepath.Glob(p.path(pattern)) // the patterns are valid
		for _, path := range found {
			pool, _, _ := strings.Cut(strings.TrimPrefix(path, p.root+"/"), "/")
			got = append(got, pool+"/"+filepath.Base(path))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		p.t.Fatalf("the disks have %v, want %v", got, want)
	}
}

func TestAPoolIsAStore(t *testing.T) {
	p := newPeer(t)
	p.wanted.Store("", "big")
	volumetest.Run(t, func(*testing.T) volume.Store { p.start(); return p.Local() })
	p = newPeer(t)
	p.wanted.Store("", "big")
	volumetest.Run(t, func(*testing.T) volume.Store { p.start(); return p.store })
}

func TestAGroupAcrossPoolsIsOfOneMoment(t *testing.T) {
	p := newPeer(t)
	p.wanted.Store("data", "big")
	p.wanted.Store("counted", "big") // so that of the log is a clone across pools
	volumetest.RunGroups(t, p.store, &p.pod)
}

func TestAMissingDiskIsNeverEmptyAndNeverWrittenTo(t *testing.T) {
	for _, other := range []bool{false, true} {
		p, ctx := newPeer(t), t.Context()
		p.wanted.Store("", "big")
		p.wanted.Store("small", volume.DefaultPool)
		p.write(p.store, "db", "rows")
		p.write(p.Local(), "cache", "thumbs")
		p.write(p.store, "small", "notes")
		must(t, errors.Join(os.Rename(p.path("big"), p.path("..", "away")), os.Mkdir(p.path("big"), 0o700)))
		if other {
			must(t, os.WriteFile(p.path("big", markerFile), []byte(`{"name":"big","id":"other"}`), 0o600))
		}
		for range 2 { // while it runs, and after a start
			_, path := p.store.Path("db")
			_, local := p.Local().Path("cache")
			_, snapshots := p.store.Snapshots("db")
			for i, err := range []error{path, local, snapshots, p.store.Create(ctx, "db", 0), p.store.Create(ctx, "new", 0),
				p.Local().Create(ctx, "cache", 0), p.store.Remove(ctx, "db"), p.Remove("big", volume.DefaultPool)} {
				if !errors.Is(err, volume.ErrPoolAway) || errors.Is(err, volume.ErrMissing) {
					t.Errorf("call %d: %v", i, err)
				}
			}
			if names, err := p.store.List(); err != nil || !slices.Equal(names, []string{"small"}) {
				t.Errorf("it lists %v, %v", names, err)
			}
			p.reads(p.store, "small", "notes")
			p.start()
		}
		p.holds("data/small")
		must(t, errors.Join(os.RemoveAll(p.path("big")), os.Rename(p.path("..", "away"), p.path("big"))))
		p.start()
		p.reads(p.store, "db", "rows")
		p.reads(p.Local(), "cache", "thumbs")
	}
}

// TestAMoveSurvivesACrashAtEachStep keeps the disks as they are around each step, and then starts from each of them.
func TestAMoveSurvivesACrashAtEachStep(t *testing.T) {
	p, ctx := newPeer(t), t.Context()
	p.write(p.Local(), "cache", "thumbs")
	p.write(p.store, "db", "old")
	old, err := p.store.Snapshot(ctx, "db")
	must(t, err)
	var written []string // by crash
	text := "old"
	crash := func(n int) string { return p.path("..", fmt.Sprint("crash", n)) }
	p.step = func() {
		must(t, exec.Command("cp", "-a", p.root, crash(len(written))).Run())
		written = append(written, text)
	}
	p.wanted.Store("", "big")
	p.settle(users{last: func() {
		if text == "old" && p.Of("cache") == "big" { // it is the turn of db
			text = "last"
			p.write(p.store, "db", text)
		}
	}})
	if p.step = nil; text != "last" || len(written) < 20 {
		t.Fatalf("%d steps, and it has written %q", len(written), text)
	}
	for n, text := range written {
		p.stop()
		must(t, errors.Join(os.RemoveAll(p.root), os.Rename(crash(n), p.root)))
		p.start()
		for range 2 {
			p.reads(p.store, "db", text)
			p.reads(p.Local(), "cache", "thumbs")
			dir, err := p.store.Find("db", old.ID)
			must(t, err)
			if kept, err := os.ReadFile(filepath.Join(dir, "file")); string(kept) != "old" {
				t.Fatalf("crash %d: the snapshot has %q, %v", n, kept, err)
			}
			p.settle(users{})
		}
		p.holds("big/cache", "big/db")
	}
}

func TestAMoveWaitsForReadersAndRoom(t *testing.T) {
	p := newPeer(t)
	p.write(p.Local(), "cache", strings.Repeat("x", 2<<20))
	move, u := Move{"cache", volume.DefaultPool, "big"}, users{p, func() { t.Error("its pods were stopped") }}
	done, err := p.Use("cache")
	must(t, err)
	if err := p.Move(t.Context(), move, 0, u); !errors.Is(err, ErrBusy) {
		t.Errorf("while it is read: %v", err)
	}
	done()
	if err := p.Move(t.Context(), move, 0, u); err == nil || !strings.Contains(err.Error(), "has room for 1MiB") {
		t.Errorf("without room: %v", err)
	}
	p.write(p.Local(), "cache", "less")
	u.last = func() {
		if _, err := p.Use("cache"); err == nil {
			t.Error("a pod gets the files during the move")
		}
	}
	must(t, p.Move(t.Context(), move, 0, u))
	p.reads(p.Local(), "cache", "less")
}

func TestARemovedPoolIsEmptiedAndAnOldOneIsTakenOver(t *testing.T) {
	p := newPeer(t)
	p.wanted.Store("", "big")
	p.write(p.store, "db", "rows")
	p.write(p.Local(), "cache", "thumbs")
	must(t, os.RemoveAll(p.path("data"))) // a new SD card
	p.start()
	if err := p.Add("other", p.path("big")); err == nil {
		t.Error("a pool got another name")
	}
	must(t, p.Add("big", p.path("big")))
	p.reads(p.store, "db", "rows")
	if p.Abandon("big") == nil || p.Remove("big", "none") == nil || p.Remove(volume.DefaultPool, "big") == nil {
		t.Error("a wrong removal is accepted")
	}
	must(t, p.Remove("big", volume.DefaultPool))
	p.start()
	p.settle(users{})
	p.holds("data/cache", "data/db")
	p.reads(p.store, "db", "rows")
	p.reads(p.Local(), "cache", "thumbs")
	if left, err := os.ReadDir(p.path("big")); err != nil || len(left)+len(p.States()) > 0 {
		t.Errorf("left are %v and %v: %v", left, p.States(), err)
	}
	if err := p.store.Create(t.Context(), "new", 0); err == nil {
		t.Error("a volume is made without its pool")
	}
}

func TestARenamedPoolKeepsItsData(t *testing.T) {
	p := newPeer(t)
	p.wanted.Store("db", "big")
	p.write(p.store, "db", "text")
	before, err := p.store.Path("db")
	must(t, err)
	if p.Rename("big", volume.DefaultPool) == nil || p.Rename(volume.DefaultPool, "ssd") == nil || p.Rename("big", "No") == nil {
		t.Fatal("a wrong name is taken")
	}
	must(t, p.Rename("big", "large"))
	for range 2 {
		if after, err := p.store.Path("db"); after != before || p.Of("db") != "large" || p.disk("big") != nil {
			t.Errorf("it is at %s in %s: %v", after, p.Of("db"), err)
		}
		p.start()
	}
}

func TestADiskMayComeBackAtAnotherPath(t *testing.T) {
	p := newPeer(t)
	p.wanted.Store("db", "big")
	p.write(p.store, "db", "text")
	must(t, os.Rename(p.path("big"), p.path("elsewhere")))
	p.start()
	if _, err := p.store.Path("db"); !errors.Is(err, volume.ErrPoolAway) || p.Add("big", t.TempDir()) == nil {
		t.Fatalf("an empty directory is taken for it: %v", err)
	}
	must(t, p.Add("big", p.path("elsewhere")))
	if path, err := p.store.Path("db"); !strings.HasPrefix(path, p.path("elsewhere")) {
		t.Errorf("it is at %s: %v", path, err)
	}
}

func TestGivingAPoolUpDoesNotReviveAnOldCopy(t *testing.T) {
	p := newPeer(t)
	p.write(p.Local(), "cache", "old")
	must(t, p.Move(t.Context(), Move{"cache", volume.DefaultPool, "big"}, 0, users{p: p}))
	must(t, os.Rename(p.path("big"), p.path("..", "away")))
	if p.Abandon("big") == nil {
		t.Fatal("it is given up while the default pool has the copy from before the move")
	}
	p.settle(users{})
	must(t, p.Abandon("big"))
	if path, err := p.Local().Path("cache"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("it is at %q: %v", path, err)
	}
}

// Move takes all steps.
func (s *Set) Move(ctx context.Context, m Move, size int64, u users) error {
	moving, err := s.Begin(ctx, m, size, u.Hold)
	if err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{moving.CopyAhead, moving.Reserve, u.Stop, moving.Commit} {
		if err == nil {
			err = step(ctx)
		}
	}
	return errors.Join(err, moving.Release(ctx))
}

// summing is a store with checksums, whose snapshots cost nothing.
type summing struct {
	Store
	engine.Checksums
}

func TestEachPoolHasItsOwnEngine(t *testing.T) {
	for _, summed := range []string{volume.DefaultPool, "big"} {
		p := newPeer(t)
		for _, pool := range []string{volume.DefaultPool, "big"} {
			p.wanted.Store(pool, pool)
			must(t, p.store.Create(t.Context(), pool, 0))
		}
		d := p.disk(summed)
		d.mu.Lock()
		d.store = &summing{Store: d.store}
		d.mu.Unlock()
		for _, name := range []string{volume.DefaultPool, "big"} {
			e, want := engine.SetOf(p.store).Engine(name), name == summed
			if (e.Checksums != nil) != want || (e.Every == 0) != want || e.Walks == want {
				t.Errorf("with checksums in pool %s, a volume of %s has %+v", summed, name, e)
			}
		}
	}
}
