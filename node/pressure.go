package node

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/usage"
)

// Machine is what pods run on, as far as it can run out of something. eviction.Machine
// implements it.
type Machine interface {
	// Observe reads what is left, of disks on the file systems of two directories; an empty
	// one is not looked at. It is cheap, and returns what it could read beside an error.
	Observe(nodeFS, imageFS string) (eviction.Observations, error)
	// Alarm calls wake when memory gets short, until ctx ends. An error says that it cannot.
	Alarm(ctx context.Context, wake func()) error
}

// ThisMachine is the one that this program runs on.
func ThisMachine() Machine {
	return eviction.Machine{Proc: "/proc", Memory: func() (int64, int64, error) {
		c, err := usage.Machine("/proc")
		_, total := system.Linux{}.Size()
		return c.Memory, total, err
	}}
}

const (
	// lookAtMachine is how often the machine is observed where nothing calls sooner: kubelet's ten seconds.
	lookAtMachine = 10 * time.Second
	// lookUnderPressure is how often it is while the Node has a condition: little is left then.
	lookUnderPressure = 2 * time.Second
	// hardGrace is what a pod has to end that a hard threshold, or a limit of its own, evicts.
	hardGrace = time.Second
)

// pressure watches the machine's memory, disks and process ids, and sets the Node's conditions. It removes unused
// images, and leaves pods to [relief].
type pressure struct {
	a          *Agent
	thresholds []eviction.Threshold
	wake       chan struct{}
	room       *roomWatch
	// Of the goroutine of run alone.
	state     eviction.State
	relief    *relief
	reclaimed time.Time // when removing images last failed to end the pressure

	mu         sync.Mutex
	conditions []v1.NodeConditionType
	failed     string // what could not be observed, told once
}

func newPressure(a *Agent, thresholds []eviction.Threshold) *pressure {
	return &pressure{
		a: a, thresholds: thresholds, wake: make(chan struct{}, 1),
		room: &roomWatch{a: a, thresholds: thresholds}, relief: newRelief(a),
	}
}

// Conditions that the Node has.
func (p *pressure) Conditions() []v1.NodeConditionType {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conditions
}

func (p *pressure) run(ctx context.Context) {
	if slices.ContainsFunc(p.thresholds, ofMemory) {
		p.a.spawn(func() {
			if err := p.a.cfg.Resources.Machine.Alarm(ctx, p.called); err != nil && ctx.Err() == nil {
				p.a.log.Info("memory is looked at every 10 s only", "reason", err)
			}
		})
	}
	for ctx.Err() == nil {
		if p.look(ctx) {
			continue
		}
		pause := lookAtMachine
		if len(p.Conditions()) > 0 {
			pause = lookUnderPressure
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-p.wake:
		}
	}
}

func (p *pressure) called() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// look observes the machine, and stops one pod or container if it has to. It reports whether it did.
func (p *pressure) look(ctx context.Context) (stopped bool) {
	seen := p.observe()
	met := eviction.Met(p.thresholds, seen, false)
	// Reclaiming comes first, so that what it cures is no pressure. But it is slow, and memory cannot wait.
	if !slices.ContainsFunc(met, eviction.Threshold.OnDisk) {
		p.reclaimed = time.Time{}
	} else if !slices.ContainsFunc(met, ofMemory) {
		seen = p.reclaim(ctx, seen)
	}
	verdict := p.state.Observe(p.thresholds, seen, p.a.cfg.Resources.Eviction.Transition, time.Now())
	p.publish(verdict.Conditions)
	p.room.note(ctx, seen)
	if len(verdict.Starved) == 0 {
		p.relief.reset()
		return false
	}
	if !p.a.isListed() {
		return false // nothing is known of what runs
	}
	for _, t := range verdict.Starved {
		if t.OnDisk() {
			seen = p.reclaim(ctx, seen)
		}
		if p.relief.relieve(ctx, t, seen) {
			return true
		}
	}
	return false
}

func ofMemory(t eviction.Threshold) bool { return t.Signal == eviction.MemoryAvailable }

func (p *pressure) publish(conditions []v1.NodeConditionType) {
	p.mu.Lock()
	changed := !slices.Equal(p.conditions, conditions)
	p.conditions = conditions
	p.mu.Unlock()
	if changed {
		p.a.log.Warn("conditions of the machine changed", "pressure", conditions)
		p.a.node.kick()
	}
}

// reclaim removes unused images, unless it has just tried that, and returns what is left then.
func (p *pressure) reclaim(ctx context.Context, seen eviction.Observations) eviction.Observations {
	if !p.a.isListed() || time.Since(p.reclaimed) < lookAtMachine {
		return seen
	}
	// Copies of other peers' images go only if the unused ones were not enough.
	for _, reclaim := range []func(context.Context) (int64, error){p.a.reclaim, p.a.images.ReclaimCopies} {
		if _, err := reclaim(ctx); err != nil && ctx.Err() == nil {
			p.a.log.Warn("reclaim disk", "err", err)
		}
		if seen = p.observe(); !slices.ContainsFunc(eviction.Met(p.thresholds, seen, true), eviction.Threshold.OnDisk) {
			return seen
		}
	}
	p.reclaimed = time.Now()
	return seen
}

func (p *pressure) observe() eviction.Observations {
	seen, err := p.a.cfg.Resources.Machine.Observe(p.a.cfg.Dir, p.a.node.store())
	text := ""
	if err != nil {
		text = err.Error()
	}
	p.mu.Lock()
	news := text != p.failed
	p.failed = text
	p.mu.Unlock()
	if news && err != nil {
		p.a.log.Warn("look at the machine", "err", err)
	}
	return seen
}

// sameDisk reports whether two directories are on one file system, or that cannot be told.
func sameDisk(a, b string) bool {
	var one, other syscall.Stat_t
	return syscall.Stat(a, &one) != nil || syscall.Stat(b, &other) != nil || one.Dev == other.Dev
}
