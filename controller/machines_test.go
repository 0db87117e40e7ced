package controller

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/fence"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

// world is a cluster of pretended machines in the time of a synctest bubble. What happens by chance follows
// from the seed.
type world struct {
	seed     uint64
	began    time.Time
	machines []*machine

	mu           sync.Mutex // never held across anything that takes time; guards all below, and the fields of machines
	cut          map[[2]*machine]bool
	chaos        bool // leaders stop and die between any two steps
	state        *state
	doubts       []doubt
	holds        []*hold
	story        []string
	removed      *machine  // from the cluster; nil: none
	restarted    time.Time // when the last planned restart is over; the test's own
	failed, over bool
}

// late is what pods take at most to die of SIGKILL. With a clock that is 10 % slow on their machine, and one
// that is 10 % fast on the leader's, there are 0.7 s for that and for the guard.
const late = 500 * time.Millisecond

// hold is the time in which a pod ran.
type hold struct {
	pod  *corev1.Pod
	keys []string // what nobody else may have on another machine: its identity, its volume
	on   *machine

	group string // its control group
}

// chance is a number from 0 to below n that depends on nothing but the seed, the time and what it is for.
func (w *world) chance(what string, n int) int {
	h := w.seed*0x9e3779b97f4a7c15 + uint64(time.Since(w.began))
	for _, c := range []byte(what) {
		h = (h ^ uint64(c)) * 0x100000001b3
	}
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 29
	return int(h % uint64(n))
}

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf("%8.3f s  ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// process is a program of a machine. It may stand still, or be killed, between any two of its steps.
type process struct {
	on      *machine
	name    string
	ctx     context.Context // ends when it is killed
	kill    func()
	stopped chan struct{} // nil: it runs. Closed when it goes on
}

func (m *machine) launch(name string) *process {
	ctx, kill := context.WithCancel(context.Background())
	return &process{on: m, name: name, ctx: ctx, kill: kill}
}

// runs tells whether it does anything. Called with mu.
func (p *process) runs() bool { return p != nil && p.stopped == nil && p.ctx.Err() == nil }

// gate returns when the process does not stand still, and never if it was killed.
func (p *process) gate() {
	for {
		p.on.mu.Lock()
		stopped := p.stopped
		p.on.mu.Unlock()
		switch {
		case p.ctx.Err() != nil:
			runtime.Goexit()
		case stopped == nil:
			return
		}
		select {
		case <-stopped:
		case <-p.ctx.Done():
		}
	}
}

// step is between two things that a process does.
func (p *process) step(what string) {
	p.gate()
	what = p.on.name + p.name + what
	time.Sleep(time.Microsecond + time.Duration(p.on.chance(what, int(5*time.Millisecond))))
	p.on.strikeLeader(p, what)
	p.gate()
}

// stop has a process stand still for a while.
func (p *process) stop(d time.Duration) {
	p.on.mu.Lock()
	defer p.on.mu.Unlock()
	if !p.runs() {
		return
	}
	stopped := make(chan struct{})
	p.stopped = stopped
	p.on.tell("%s: %s stands still for %s", p.on.name, p.name, d.Round(time.Millisecond))
	time.AfterFunc(d, func() {
		p.on.mu.Lock()
		defer p.on.mu.Unlock()
		if p.stopped == stopped {
			p.on.tell("%s: %s goes on", p.on.name, p.name)
			p.stopped = nil
			close(stopped)
		}
	})
}

// machine has a clock that runs too fast or too slow, and three programs: the daemon, the guard of its lease,
// and the engine that starts containers.
type machine struct {
	*world
	name   string
	rate   float64
	booted time.Duration

	daemon, guard, engine *process
	diskless              bool          // it gossips and asks, and can write nothing
	fault                 fitness.Fault // as it gossips it
	order                 *fence.Order
	barred                map[string]bool  // groups in which nothing begins any more
	frozen                map[string]bool  // groups that are paused
	groups                int              // that there were
	running               map[string]*hold // by group
	peer                                   // what the daemon knows
}

func (m *machine) uptime() time.Duration {
	return m.booted + time.Duration(float64(time.Since(m.began))*m.rate)
}

// view is the machine as one of its programs sees it.
type view struct {
	*machine
	by *process
}

var _ fence.Machine = view{}

func (s view) Uptime() time.Duration {
	s.by.gate()
	return s.uptime()
}

func (s view) Sleep(ctx context.Context, until time.Duration) error {
	timer := time.NewTimer(time.Duration(float64(until-s.uptime()) / s.rate))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-s.by.ctx.Done():
	}
	s.by.gate()
	return nil
}

func (s view) Order() (fence.Order, error) {
	s.by.step("read the order")
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.order == nil {
		return fence.Order{}, fs.ErrNotExist
	}
	return *s.order, nil
}

func (s view) Tell(o fence.Order) error {
	s.by.step("write the order")
	s.mu.Lock()
	s.order = &o
	s.mu.Unlock()
	s.by.step("look for the guard")
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.guard == nil || s.guard.ctx.Err() != nil {
		guard := s.launch("guard")
		s.guard = guard
		go func() {
			defer guard.kill()
			_ = fence.Watch(guard.ctx, view{s.machine, guard}, slog.New(slog.DiscardHandler)) // the next Tell starts another
		}()
	}
	return nil
}

func (s view) Dismiss() error {
	s.by.step("take the order back")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.order = nil
	return nil
}

func (s view) Kill(group string) (int, error) {
	s.by.step("kill")
	s.mu.Lock()
	h := s.running[group]
	s.barred[group] = true
	s.mu.Unlock()
	if h == nil {
		return 0, nil
	}
	time.Sleep(time.Duration(s.chance("die"+group, int(late)))) // and nothing stops it now
	s.end(h, "killed by the "+s.by.name)
	return 1, nil
}

func (s view) Pause(group string) error {
	s.by.step("pause")
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.running[group]; h != nil && !s.frozen[group] {
		s.holds = slices.DeleteFunc(s.holds, func(other *hold) bool { return other == h })
		s.tell("%s: %s is paused by the %s", s.name, h.pod.Name, s.by.name)
	}
	s.frozen[group] = true
	return nil
}

func (s view) Resume(group string, until time.Duration) error {
	s.by.step("resume")
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.frozen[group] && s.uptime() < until {
		if delete(s.frozen, group); s.running[group] != nil && !s.barred[group] {
			s.run(s.running[group])
		}
	}
	return nil
}

// start has the engine run a pod's containers, however long that takes.
func (m *machine) start(pod *corev1.Pod, group string, engine *process) error {
	engine.step("start" + pod.Name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.barred[group] {
		return errors.New("nothing begins in its control group")
	}
	if m.running[group] != nil {
		return nil // the daemon before has asked for it too
	}
	h := &hold{pod: pod, on: m, group: group, keys: []string{"pod " + pod.Name}}
	for _, v := range pod.Spec.Volumes {
		h.keys = append(h.keys, "volume "+v.PersistentVolumeClaim.ClaimName)
	}
	if m.running[group] = h; !m.frozen[group] {
		m.run(h)
	}
	return nil
}

// run notes that a pod starts, or is resumed. Called with mu.
func (m *machine) run(h *hold) {
	m.tell("%s: %s runs", m.name, h.pod.Name)
	for _, other := range m.holds {
		for _, key := range h.keys {
			if other.on != m && slices.Contains(other.keys, key) && !m.failed {
				m.failed = true
				m.tell("TWO HOLDERS of %s: %s and %s", key, other.on.name, m.name)
			}
		}
	}
	m.holds = append(m.holds, h)
}

// end notes that nothing of a pod runs any more.
func (m *machine) end(h *hold, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running[h.group] != h {
		return
	}
	delete(m.running, h.group)
	m.holds = slices.DeleteFunc(m.holds, func(other *hold) bool { return other == h })
	m.tell("%s: %s has ended, %s", m.name, h.pod.Name, why)
}

// line tells whether packets get from one machine to another. Called with mu.
func (m *machine) line(to *machine) bool { return m == to || !m.cut[[2]*machine{m, to}] }

// reaches tells whether two machines can talk. Called with mu.
func (m *machine) reaches(to *machine) bool { return m.line(to) && to.line(m) }

// call runs a request in the daemon of another machine. Over a line that works in one direction the first one
// arrives, and no answer comes back.
func (m *machine) call(ctx context.Context, to *machine, what string, handle func(ctx context.Context) error) error {
	m.daemon.step("ask " + what)
	m.mu.Lock()
	daemon, arrives := to.daemon, m.reaches(to) || m.line(to) && !m.broken[to]
	m.broken[to] = !m.reaches(to)
	m.mu.Unlock()
	answer := make(chan error, 1)
	if arrives && daemon != nil {
		go func() {
			daemon.step("hear " + what + m.name)
			err := handle(daemon.ctx)
			daemon.step("answer " + what + m.name)
			m.mu.Lock()
			defer m.mu.Unlock()
			if to.line(m) {
				answer <- err
			}
		}()
	}
	select {
	case err := <-answer:
		m.daemon.step("hear of " + what)
		return err
	case <-ctx.Done():
		m.daemon.gate()
		return ctx.Err()
	}
}

// logger writes into the story.
func (m *machine) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(teller{m}, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}}))
}

type teller struct{ *machine }

func (t teller) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tell("%s: %s", t.name, strings.TrimSpace(string(line)))
	return len(line), nil
}
