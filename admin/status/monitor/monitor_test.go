package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

var names = []string{"a", "b", "c"}

// world is three monitors on pretended machines.
type world struct {
	t   *testing.T
	dir string

	mu       sync.Mutex
	machines map[string]*machine // that are on
	cut      map[string]bool
	leader   string
	term     uint64
	wrong    map[string]adminwire.Problem
	alerts   map[string]bool // all IDs that a peer with a quorum has ever raised
}

type machine struct {
	*Monitor
	changed chan struct{}
	stop    func()
}

func inWorld(t *testing.T, f func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: t.TempDir(), machines: map[string]*machine{}, cut: map[string]bool{}, wrong: map[string]adminwire.Problem{}, alerts: map[string]bool{}}
		for _, name := range names {
			w.start(name)
		}
		defer func() {
			for _, name := range names {
				w.crash(name)
			}
		}()
		w.pass(3 * time.Minute)
		f(w)
	})
}

// change changes the world, elects a leader if it needs one, and lets gossip tell.
func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	together := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return w.machines[name] == nil || w.cut[name] })
	if len(together) < 2 {
		w.leader = ""
	} else if !slices.Contains(together, w.leader) {
		w.leader, w.term = together[len(together)-1], w.term+1
	}
	for _, m := range w.machines {
		signal(m.changed)
	}
}

func (w *world) reaches(from, to string) bool {
	return from == to || w.machines[to] != nil && !w.cut[from] && !w.cut[to]
}

func (w *world) site(self string) (s Site) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range names {
		s.Peers = append(s.Peers, adminapi.PeerInfo{Name: name, State: map[bool]string{true: adminapi.Alive, false: adminapi.Dead}[w.reaches(self, name)]})
	}
	if s.Term = w.term; !w.cut[self] {
		s.Leader = w.leader
	}
	return s
}

type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	return rec.Result(), nil
}

func (w *world) start(self string) {
	started, changed := time.Now(), make(chan struct{}, 1)
	found := func(own bool) (all []adminwire.Problem) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for id, p := range w.wrong {
			if own && id == adminwire.PeerID(self, "dns") || !own && id[:5] != "peer/" {
				all = append(all, p)
			}
		}
		return all
	}
	m := New(Config{
		Self: self, File: filepath.Join(w.dir, self), Changed: changed, Site: func() Site { return w.site(self) }, Log: slog.New(slog.DiscardHandler),
		Lags: func() map[string]map[string]time.Duration {
			return map[string]map[string]time.Duration{"data": {"a": time.Second}}
		},
		Own: func(context.Context, bool) Report { return Report{Problems: found(true), Running: time.Since(started)} },
		Shared: func(_ context.Context, heard func() Heard) ([]adminwire.Problem, bool) {
			heard()
			all, site := found(false), w.site(self)
			for _, p := range site.Peers {
				if p.State == adminapi.Dead {
					all = append(all, adminwire.Problem{ID: adminwire.PeerID(p.Name, adminwire.Away)})
					if heard().Announced[p.Name] {
						all[len(all)-1].Patience = 5 * time.Minute
					}
				}
			}
			if site.Leader == "" {
				all = append(all, adminwire.Problem{ID: adminwire.QuorumID})
			}
			return all, site.Leader != ""
		},
		Remote: func(_ context.Context, peer string) (*url.URL, http.RoundTripper, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if !w.reaches(self, peer) {
				return nil, nil, errors.New("no route")
			}
			return &url.URL{Scheme: "https", Host: peer}, handlerTransport{w.machines[peer].Handler()}, nil
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	w.change(func() { w.machines[self] = &machine{m, changed, func() { cancel(); running.Wait() }} })
}

func (w *world) crash(name string) {
	if m := w.machines[name]; m != nil {
		m.stop()
		w.change(func() { delete(w.machines, name) })
	}
}

func (w *world) breaks(p adminwire.Problem) { w.change(func() { w.wrong[p.ID] = p }) }
func (w *world) mends(id string)            { w.change(func() { delete(w.wrong, id) }) }

func (w *world) pass(d time.Duration) {
	for range d / time.Second {
		time.Sleep(time.Second)
		synctest.Wait()
		for name, m := range w.machines {
			raised, _ := m.Problems()
			for _, p := range raised {
				w.alerts[p.ID] = w.alerts[p.ID] || w.site(name).Leader != ""
			}
		}
	}
}

func ids(problems []adminwire.Problem) (all []string) {
	for _, p := range problems {
		all = append(all, p.ID)
	}
	slices.Sort(all)
	return all
}

// raised checks that all peers that are on and not cut off have raised these problems, and say the same of them.
func (w *world) raised(want ...string) (first []adminwire.Problem) {
	w.t.Helper()
	for name, m := range w.machines {
		got, known := m.Problems()
		if w.cut[name] {
			continue
		}
		if first == nil {
			first = got
		}
		if !known || !slices.Equal(ids(got), want) || !slices.EqualFunc(got, first, func(a, b adminwire.Problem) bool { return a.Since.Equal(b.Since) }) {
			w.t.Fatalf("%s has raised %+v, another %+v; want %v", name, got, first, want)
		}
	}
	return first
}

func TestAProblemBeginsAndEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.breaks(adminwire.Problem{ID: "peer/c/dns"})
		w.breaks(adminwire.Problem{ID: "deployment/x", Early: adminwire.Hidden, Patience: time.Minute})
		w.breaks(adminwire.Problem{ID: "deployment/y", Early: adminwire.Remark, Patience: time.Minute})
		for name, m := range w.machines {
			if problems, remarks := m.Status(w.t.Context()); len(problems) != 1 || !problems[0].Pending || !slices.Equal(ids(remarks), []string{"deployment/y"}) {
				w.t.Fatalf("at once, %s says %+v and %+v", name, problems, remarks)
			}
		}
		w.raised()
		w.pass(31 * time.Second)
		w.raised("peer/c/dns")
		w.pass(30 * time.Second)
		before := w.raised("deployment/x", "deployment/y", "peer/c/dns")

		w.mends("deployment/x")
		if problems, _ := w.machines["a"].Status(w.t.Context()); len(problems) != 2 {
			t.Errorf("status still has what is mended: %+v", problems)
		}
		w.breaks(adminwire.Problem{ID: "deployment/x"})
		w.pass(time.Minute)
		if after := w.raised(ids(before)...); !after[0].Since.Equal(before[0].Since) {
			t.Errorf("what was back at once is a new problem: %+v", after)
		}
		w.mends("deployment/x")
		w.pass(every + linger + time.Second)
		w.raised("deployment/y", "peer/c/dns")
		if history := w.machines["c"].History(w.t.Context()); len(history) != 3 || history[0].Ended.IsZero() || !history[1].Ended.IsZero() {
			t.Errorf("the history is %+v", history)
		}
	})
}

func TestARebootRaisesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range names {
			w.machines[name].Farewell(w.t.Context())
			w.crash(name)
			w.breaks(adminwire.Problem{ID: "volume/x"})
			w.pass(4 * time.Minute)
			w.start(name)
			w.pass(90 * time.Second)
			w.mends("volume/x")
			w.pass(time.Minute)
		}
		if len(w.alerts) > 0 {
			t.Errorf("raised: %v", w.alerts)
		}
		w.crash("a") // its farewell is spent
		w.pass(35 * time.Second)
		w.raised("peer/a/away")
	})
}

func TestWhatCannotBeSeenHasNotEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.breaks(adminwire.Problem{ID: "peer/c/dns"})
		w.pass(time.Minute)
		w.crash("c")
		w.pass(5 * time.Minute)
		w.raised("peer/c/away", "peer/c/dns")
		w.crash("b")
		w.pass(time.Minute)
		w.raised(adminwire.QuorumID, "peer/b/away", "peer/c/away", "peer/c/dns")
	})
}

func TestNothingIsWrittenAtRest(t *testing.T) {
	inWorld(t, func(w *world) {
		w.breaks(adminwire.Problem{ID: "deployment/x", What: "at first"})
		w.pass(time.Minute)
		if err := os.Remove(filepath.Join(w.dir, "a")); err != nil {
			w.t.Fatal(err)
		}
		w.breaks(adminwire.Problem{ID: "deployment/x", What: "in other words"})
		w.pass(time.Hour)
		if _, err := os.Stat(filepath.Join(w.dir, "a")); err == nil {
			t.Error("the history was written again")
		}
	})
}

// Whatever machines do, a problem that lasts has one beginning, and in the end all agree on what is wrong.
func TestWalk(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 15
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, func(w *world) {
				rng := rand.New(rand.NewPCG(seed, 0))
				w.breaks(adminwire.Problem{ID: "deployment/lasts"})
				w.pass(time.Minute)
				began := w.raised("deployment/lasts")[0].Since
				for range 20 {
					name := names[rng.IntN(3)]
					switch id := []string{adminwire.PeerID(name, "dns"), "deployment/" + name}[rng.IntN(2)]; rng.IntN(5) {
					case 0:
						w.crash(name)
					case 1:
						w.crash(name)
						w.start(name)
					case 2:
						w.change(func() { w.cut[name] = !w.cut[name] })
					case 3:
						w.breaks(adminwire.Problem{ID: id})
					case 4:
						w.mends(id)
					}
					t.Log(time.Now().Format(time.TimeOnly), "on", slices.Sorted(maps.Keys(w.machines)), "cut", w.cut, "leader", w.leader, slices.Sorted(maps.Keys(w.wrong)))
					w.pass(time.Duration(rng.IntN(90)) * time.Second)
				}
				w.change(func() { clear(w.cut) })
				for _, name := range names {
					if w.machines[name] == nil {
						w.start(name)
					}
				}
				w.pass(4 * time.Minute)
				for _, p := range w.raised(slices.Sorted(maps.Keys(w.wrong))...) {
					if p.ID == "deployment/lasts" && !p.Since.Equal(began) {
						t.Errorf("it began at %v, and now at %v", began, p.Since)
					}
				}
				open := slices.DeleteFunc(w.machines["a"].History(w.t.Context()), func(p adminwire.Problem) bool { return !p.Ended.IsZero() })
				if want := slices.Sorted(maps.Keys(w.wrong)); !reflect.DeepEqual(ids(open), want) {
					t.Errorf("by the history these last: %v, want %v", ids(open), want)
				}
			})
		})
	}
}

func TestHistoryIsBounded(t *testing.T) {
	now := time.Now()
	all := []adminwire.Problem{{ID: "lasts", Since: now.Add(-2 * kept)}, {ID: "old", Ended: now.Add(-2 * kept)}, {ID: "once", Since: now.Add(-time.Hour), Ended: now}}
	for range 2 * maxEnded {
		all = append(all, adminwire.Problem{ID: "flaps", Since: now, Ended: now})
	}
	if got := ids(pruned(all, now)); len(got) != maxRepeats+2 || !slices.Equal(slices.Compact(got), []string{"flaps", "lasts", "once"}) {
		t.Errorf("kept %v", got)
	}
}

func TestAPeerIsBack(t *testing.T) {
	inWorld(t, func(w *world) {
		endings := func(want int) {
			w.t.Helper()
			if all, _ := w.machines["c"].WithEndings(); len(all) != want || want > 0 && all[0].What != "b is back after 4 min." {
				w.t.Errorf("%+v", all)
			}
		}
		w.crash("b") // the leader
		w.pass(4 * time.Minute)
		w.start("b")
		w.pass(time.Minute)
		endings(1)
		w.pass(time.Hour)
		endings(0)
	})
}

func TestARestartMakesAWarningCriticalOnlyIfItLasts(t *testing.T) {
	starts, tr := adminwire.Problem{ID: "x", Severity: adminwire.Critical, Early: adminwire.Hidden, Patience: 2 * time.Minute}, tracker{}
	for i, p := range []adminwire.Problem{{ID: "x"}, {ID: "x"}, starts, starts} {
		got := tr.see(sight{now: time.Duration(i) * time.Minute, found: []adminwire.Problem{p}, quorum: true})
		if (got[0].Severity == adminwire.Critical) != (i == 3) {
			t.Errorf("minute %d: %+v", i, got)
		}
	}
}

func TestAFailureThatEndsDuringItsFailoverIsTold(t *testing.T) {
	for displaced, told := range []bool{false, true} {
		found, tr := []adminwire.Problem{{ID: "peer/a/away", Displaced: displaced, Patience: 2 * time.Minute}}, tracker{}
		tr.see(sight{found: found})
		tr.see(sight{now: time.Minute, found: found})
		if got := tr.see(sight{now: 90 * time.Second, wall: time.Now()}); slices.ContainsFunc(got, raised) != told {
			t.Errorf("%d applications: %+v", displaced, got)
		}
	}
}

func TestAConsequenceWaitsForItsCause(t *testing.T) {
	found, tr := []adminwire.Problem{{ID: "peer/a/unfit", Story: "a is ill.", Patience: 2 * time.Minute}, {ID: "peer/a/fenced"}}, tracker{}
	for i := range 3 {
		s := sight{now: time.Duration(i) * time.Minute, found: found, quorum: true, peers: map[string]time.Duration{"a": forever}}
		if got := tr.see(s); raised(got[0]) != (i == 2) || raised(got[1]) != (i == 2) {
			t.Errorf("minute %d: %+v", i, got)
		}
	}
}

func TestTheAgeOfCopiesOutlivesTheirPrimary(t *testing.T) {
	for _, lost := range []string{"b", "c"} { // b judges
		inWorld(t, func(w *world) {
			crashed := time.Now()
			w.crash(lost)
			w.pass(time.Hour)
			at := w.machines["a"].heard(w.site("a"), nil).Copies[lost]["data"]["a"]
			if age := crashed.Sub(at); age < time.Second || age > every+2*time.Second {
				w.t.Errorf("%s: current %s before the crash", lost, age)
			}
		})
	}
}

func TestHistoryKeepsTheFullestStory(t *testing.T) {
	h := &history{path: filepath.Join(t.TempDir(), "history")}
	for _, p := range []adminwire.Problem{{}, {Story: "waits"}, {Story: "moved", Moved: 1}, {Story: "forgotten"}} {
		if err := h.record(verdict{Quorum: true, Problems: []adminwire.Problem{p}}); err != nil {
			t.Fatal(err)
		}
	}
	h, _, err := openHistory(h.path)
	if all := merged(append([]adminwire.Problem{{Story: "waits"}}, h.list()...)); err != nil || all[0].Story != "moved" {
		t.Errorf("%+v, %v", all, err)
	}
}

// The next judge has heard the farewell, and has not asked that peer since.
func TestACrashSoonAfterARestartIsRaised(t *testing.T) {
	inWorld(t, func(w *world) {
		elect := func(name string) { w.change(func() { w.leader, w.term = name, w.term+1 }) }
		elect("b")
		w.machines["a"].Farewell(w.t.Context())
		w.crash("a")
		w.pass(time.Second)
		w.start("a")
		elect("a")
		w.pass(3 * time.Minute)
		w.crash("a")
		w.pass(35 * time.Second)
		w.raised("peer/a/away")
	})
}

func TestHistorySaysWhoseStoryALostQuorumIs(t *testing.T) {
	h := &history{path: filepath.Join(t.TempDir(), "problems.json")}
	for _, story := range []string{"", "h1 and h3 do not answer."} {
		lost := adminwire.Problem{ID: adminwire.QuorumID, What: "there is no quorum", Story: story}
		if err := h.record(verdict{Judge: "h2", Problems: []adminwire.Problem{lost}}); err != nil {
			t.Fatal(err)
		}
	}
	if all := h.list(); len(all) != 1 || !strings.HasPrefix(all[0].Story, "h2 was cut off") {
		t.Errorf("the history has %+v", all)
	}
}
