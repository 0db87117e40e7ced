package fence

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// TestMain is the guard, too: a lease starts one with this program.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "guard" {
		if err := Guard(os.Args[2], slog.New(slog.NewTextHandler(os.Stderr, nil))); err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestGrants(t *testing.T) {
	now, leads := time.Unix(1000, 0), error(nil)
	began := now
	g := NewGrants(func(context.Context) error { return leads }, func() time.Time { return now })
	take := func(peer string, at time.Duration, want bool) {
		t.Helper()
		now = began.Add(at)
		if free, in := g.Take(peer); free != want || free == (in > 0) {
			t.Errorf("%s after %s: %t, in %s, want %t", peer, at, free, in, want)
		}
	}
	renew := func(peer string, at time.Duration, want error) {
		t.Helper()
		now = began.Add(at)
		if err := g.Renew(t.Context(), peer); !errors.Is(err, want) {
			t.Errorf("%s asks after %s: %v, want %v", peer, at, err, want)
		}
	}
	take("a", 0, false) // what earlier leaders granted may last
	take("a", Wait-1, false)
	renew("b", 5*time.Second, nil)
	take("a", Wait, true)
	take("b", Wait, false)
	leads = context.Canceled
	renew("b", Wait, leads) // does not count
	leads = nil
	take("b", Wait+5*time.Second, true)
	renew("a", Wait, ErrTaken)
	g.Give("a")
	renew("a", time.Minute, nil)
	take("a", time.Minute+Wait-1, false)
	g.Restarting = func(peer string) bool { return peer == "a" }
	take("a", time.Minute+RestartWait-1, false)
	take("a", time.Minute+RestartWait, true)
}

// sleeper is a control group as far as the guard can tell, with one process.
func sleeper(t *testing.T) (group string, ended <-chan struct{}) {
	t.Helper()
	cmd, done := exec.Command("sleep", "1000"), make(chan struct{})
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(done) }() // killed
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-done })
	group = t.TempDir()
	below := filepath.Join(group, "libpod-x")
	if err := errors.Join(os.Mkdir(below, 0o700), os.WriteFile(filepath.Join(below, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)+"\n0\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return group, done
}

func TestGuard(t *testing.T) {
	t.Parallel()
	const lease = 3 * time.Second // a busy machine can hold up a renewal for a good part of a second
	dir := t.TempDir()
	group, ended := sleeper(t)
	here, limit := System{Dir: dir}, filepath.Join(group, "pids.max")
	extend := func(by time.Duration) {
		o := Order{Until: here.Uptime() + by, Groups: []string{group, filepath.Join(dir, "gone")}}
		if err := here.write(o); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(limit, []byte("max"), 0o600); err != nil {
		t.Fatal(err)
	}
	extend(lease)
	done := make(chan error, 1)
	go func() { done <- Guard(dir, slog.New(slog.DiscardHandler)) }()
	for range 12 {
		time.Sleep(lease / 10)
		extend(lease)
	}
	select {
	case <-ended:
		t.Error("killed although the lease was renewed")
	default:
	}
	if err := Guard(dir, slog.New(slog.DiscardHandler)); err != nil {
		t.Errorf("a second guard: %v", err)
	}
	select {
	case <-ended:
	case <-time.After(lease + 5*time.Second):
		t.Error("it lives on")
	}
	if got, err := os.ReadFile(limit); err != nil || string(got) != "0" {
		t.Errorf("something may begin there: %q, %v", got, err)
	}
	if err := here.Dismiss(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A lease is held while the leader renews it, lost without, and had anew with another turn; the guard
// is a process that outlives the daemon.
func TestLease(t *testing.T) {
	t.Parallel()
	group, ended := sleeper(t)
	var refused, changes atomic.Int32
	cfg := Config{
		Renew: func(context.Context) error {
			if refused.Load() > 0 {
				return errors.New("no leader")
			}
			return nil
		},
		Sync: func(context.Context) error { return nil },
		Pods: func() Pods { return Pods{Known: true, Any: true, Groups: []string{group}} }, Changed: func() { changes.Add(1) },
		Machine: System{Guard: []string{"/proc/self/exe", "guard"}, Dir: filepath.Join(t.TempDir(), "lease")}, Log: slog.New(slog.DiscardHandler),
	}
	held := func(l *Lease) bool { _, held := l.Held(); return held }
	run := func() (l *Lease, stop func()) {
		l = New(cfg)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- l.Run(ctx) }()
		return l, func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
	l, stop := run()
	if held(l) {
		t.Error("held before anybody was asked")
	}
	poll.Until(t, 20*time.Second, "held", func() bool { return held(l) })
	first, _ := l.Held()
	stop()

	// The next daemon has the lease of the one before, and nobody renews it.
	refused.Store(1)
	l, stop = run()
	poll.Until(t, 20*time.Second, "taken over", func() bool { return held(l) })
	select {
	case <-ended:
		t.Fatal("a restart killed the pod")
	default:
	}
	began := time.Now()
	<-ended
	if took := time.Since(began); took > Wait {
		t.Errorf("killed after %s", took)
	}
	if held(l) {
		t.Error("held, and the pod is dead")
	}
	refused.Store(0)
	poll.Until(t, 20*time.Second, "held again", func() bool { return held(l) })
	if turn, _ := l.Held(); turn <= 0 || first != 1 {
		t.Errorf("turn %d after %d", turn, first)
	}
	if changes.Load() == 0 {
		t.Error("nobody was told")
	}
	stop()
	if err := cfg.Machine.Dismiss(); err != nil { // ends the guard
		t.Fatal(err)
	}
}

// Pods that began without a lease, as before an update, are not killed because the first answer takes a
// moment. That is no lease, for the next daemon neither.
func TestFirstLease(t *testing.T) {
	t.Parallel()
	group, ended := sleeper(t)
	cfg := Config{
		Renew: func(context.Context) error { return errors.New("no leader yet") },
		Sync:  func(context.Context) error { return nil },
		Pods:  func() Pods { return Pods{Known: true, Any: true, Groups: []string{group}} }, Changed: func() {},
		Machine: System{Guard: []string{"/proc/self/exe", "guard"}, Dir: filepath.Join(t.TempDir(), "lease")}, Log: slog.New(slog.DiscardHandler),
	}
	began := time.Now()
	for range 2 {
		l := New(cfg)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if err := l.Run(ctx); err != nil {
			t.Error(err)
		}
		cancel()
		if _, held := l.Held(); held || !l.Guards(group) {
			t.Errorf("held %t, guarded %t", held, l.Guards(group))
		}
	}
	<-ended
	if took := time.Since(began); took < Time-time.Second || took > Wait {
		t.Errorf("killed after %s", took)
	}
	if err := cfg.Machine.Dismiss(); err != nil { // ends the guard
		t.Fatal(err)
	}
}
