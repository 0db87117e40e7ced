package fence

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// site is a peer with the pod "db", which can be paused, and the pod "nas", which cannot.
type site struct {
	guarded
	t *testing.T

	mu                                                      sync.Mutex
	cut                                                     time.Time // zero: it hears the others
	leaderless, replaced, ending, starting, recorded, older bool
	states                                                  map[string]string
	slow                                                    time.Duration // until a Pause takes effect
	frozen                                                  bool          // the group of db, also when that is dead
}

func (s *site) with(change func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	return nil
}

func (s *site) set(group, state string) error {
	return s.with(func() {
		if group == "db" {
			s.frozen = state == "paused"
		}
		if s.states[group] != "dead" {
			s.states[group] = state
		}
	})
}

func (s *site) Kill(group string) (int, error) { return 0, s.set(group, "dead") }
func (s *site) End(context.Context) error      { return s.with(func() { s.recorded = false }) }
func (s *site) Started() (is bool)             { s.with(func() { is = !s.starting }); return is }

func (s *site) Pause(group string) error {
	var slow time.Duration
	s.with(func() { slow = s.slow })
	time.Sleep(slow)
	return s.set(group, "paused")
}

func (s *site) Begin(_ context.Context, long bool) (bool, error) {
	return long && !s.older, s.with(func() { s.recorded = true })
}

func (s *site) Resume(group string, until time.Duration) error {
	if s.Uptime() >= until {
		return nil
	}
	s.with(func() {
		if s.replaced && s.states[group] == "paused" {
			s.t.Error("a pod that was replaced has run again")
		}
	})
	return s.set(group, "runs")
}

func (s *site) daemon() (l *Lease, stop func()) {
	ask := func(context.Context) (err error) {
		s.with(func() {
			if s.leaderless || s.starting || !s.cut.IsZero() {
				err = errors.New("no answer")
			}
		})
		return err
	}
	l = New(Config{
		Renew: ask, Sync: ask, Changed: func() {}, Machine: s, Restarts: s, Log: slog.New(slog.DiscardHandler),
		Owns: func(context.Context, string) (owns bool, _ error) {
			s.with(func() { owns = !s.replaced })
			return owns, nil
		},
		Silence: func() (d time.Duration) {
			s.with(func() {
				if !s.cut.IsZero() {
					d = time.Since(s.cut)
				}
			})
			return d
		},
		Pods: func() (p Pods) {
			s.with(func() {
				if p = (Pods{Known: !s.starting, Any: true, Groups: []string{"db", "nas"}}); !s.ending {
					p.Pausable = map[string]string{"db": "shop/db"}
				}
			})
			return p
		},
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { l.Run(ctx) })
	return l, func() { cancel(); running.Wait() }
}

func TestPause(t *testing.T) {
	for name, story := range map[string]string{
		"a blink":                        "cut 1.4s runs,runs heal 1m runs,runs",
		"a short cut":                    "cut 1.7s paused,runs 3s heal 0.5s runs,runs",
		"the switch is off":              "cut 1m paused,dead heal 0.5s runs,dead",
		"an election":                    "elect 7s runs,runs heal 1m runs,runs",
		"no quorum":                      "elect 10s paused,dead heal 0.5s runs,dead",
		"replaced":                       "cut 1m replace heal 0.5s dead,dead",
		"replaced, and a crash":          "cut 1m crash replace start heal 5s paused,dead ready 0.5s dead,dead",
		"a crash":                        "crash 1m paused,dead start ready 0.5s runs,dead",
		"a shutdown with a lease":        "cut 2s end 0.5s runs,runs 10s dead,dead",
		"a shutdown without one":         "cut 1m end 0.5s dead,dead",
		"a pause that crosses the kill":  "cut 1m slow 1s replace end heal 3s dead,dead",
		"a slow restart":                 "term 30s start 50s runs,runs recorded ready 1s ordinary elect 10s paused,dead",
		"a restart that fails":           "term 89s runs,runs 2s paused,dead",
		"a restart into a minority":      "term start elect ready 11s paused,dead recorded",
		"a restart beside an older peer": "older term 11s paused,dead start ready 1s runs,dead",
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, story) }) })
	}
}

func play(t *testing.T, story string) {
	s := &site{t: t, states: map[string]string{"db": "runs", "nas": "runs"}}
	s.booted = time.Now()
	l, stop := s.daemon()
	time.Sleep(5 * time.Second)
	go Watch(t.Context(), s, slog.New(slog.DiscardHandler))
	changes := map[string]func(){
		"cut":     func() { s.cut = time.Now() },
		"heal":    func() { s.cut, s.leaderless = time.Time{}, false },
		"elect":   func() { s.leaderless = true },
		"replace": func() { s.replaced = true },
		"end":     func() { s.ending = true },
		"ready":   func() { s.starting = false },
		"slow":    func() { s.slow = time.Second },
		"older":   func() { s.older = true },
	}
	for i, step := range strings.Fields(story) {
		synctest.Wait()
		switch d, err := time.ParseDuration(step); {
		case err == nil:
			time.Sleep(d)
		case changes[step] != nil:
			s.with(changes[step])
		case step == "crash":
			stop()
		case step == "term":
			stop()
			l.Restart(t.Context(), Time)
		case step == "start":
			s.with(func() { s.starting = true })
			l, stop = s.daemon()
		default:
			s.with(func() {
				have := s.states["db"] + "," + s.states["nas"]
				if step != have && step != map[bool]string{true: "recorded", false: "ordinary"}[s.recorded] {
					t.Errorf("step %d: %s, recorded %t; want %s", i, have, s.recorded, step)
				}
				if s.frozen && s.states["db"] == "dead" { // with version 1 of control groups it would never end
					t.Errorf("step %d: what was killed is frozen", i)
				}
				if paused := l.Paused("shop/db", time.Now()); paused != (s.states["db"] == "paused") {
					t.Errorf("step %d: %s, and Paused is %t", i, have, paused)
				}
			})
		}
	}
}

func TestAFreezerIsThawedOnlyWhenThatIsSafe(t *testing.T) {
	group, ended := sleeper(t)
	here, path := System{Dir: t.TempDir()}, filepath.Join(group, "cgroup.freeze")
	expect := func(want string, err error) {
		t.Helper()
		if got, unread := os.ReadFile(path); err != nil || string(got) != want {
			t.Fatalf("it is %q, want %q: %v, %v", got, want, err, unread)
		}
	}
	if here.Pause(group) == nil {
		t.Error("a group without a freezer counts as paused")
	}
	expect("0", os.WriteFile(path, []byte("0"), 0o600))
	expect("1", here.Pause(group))
	expect("1", here.Resume(group, here.Uptime()))
	snapshot, err := os.Open(path)
	expect("1", errors.Join(err, unix.Flock(int(snapshot.Fd()), unix.LOCK_SH), here.Resume(group, here.Uptime()+time.Hour)))
	expect("0", errors.Join(unix.Flock(int(snapshot.Fd()), unix.LOCK_UN), snapshot.Close(), here.Resume(group, here.Uptime()+time.Hour)))

	expired := Order{Until: 1, Groups: []string{group}, Pausable: map[string]string{group: "db"}}
	expect("1", errors.Join(here.write(expired), stop(here, expired)))
	if !New(Config{Machine: here}).Freezes(path) {
		t.Error("a snapshot would thaw it")
	}
	expect("0", here.Unpause())
	<-ended
}
