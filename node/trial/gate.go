package trial

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
)

// GateConfig is what a [Gate] needs.
type GateConfig struct {
	// File names the system on which the pod has last passed.
	File string
	// Try is one trial; see [Run].
	Try func(context.Context) (Result, error)
	// Changed is called when [Gate.State] may answer otherwise. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Gate runs the trial once on each system, which is a kernel with its command line and a version of the engine. A
// trial with a step that failed is repeated, at growing intervals. [Gate.Doubt] asks for another.
type Gate struct {
	cfg  GateConfig
	wake chan struct{}
	turn sync.Mutex // held during a trial

	mu      sync.Mutex
	system  string // empty: not known yet
	proven  bool
	running bool
	last    Result // on this system
	doubt   doubt
}

// doubt is that of a system on which the trial has passed before.
type doubt struct {
	since    time.Time
	open     bool // no trial pod has started since
	failures int
}

// State is what is known of this system.
type State struct {
	Pending bool   // it is new, and its first trial has not ended
	Running bool   // the pod may exist now
	Result  Result // of the last trial since the daemon began; nil: there was none
	// Broken: pods did start on this system, and now neither one of the user's nor the trial pod does. Result says why.
	Broken bool
}

// The pause after a trial that failed. Each trial writes some MB to the disk.
const firstRetry, lastRetry = 10 * time.Second, time.Hour

// doubtEvery bounds the trials that pods with mistakes of their own cause, and how long a repair goes unnoticed.
const doubtEvery = 3 * time.Minute

// NewGate returns a gate that waits to be told of the engine.
func NewGate(cfg GateConfig) *Gate { return &Gate{cfg: cfg, wake: make(chan struct{}, 1)} }

// Engine tells what the engine says of itself, whenever it is there anew.
func (g *Gate) Engine(info runtime.Info) {
	g.setSystem(fmt.Sprintf("%s%s%s %s with %s\n", proc("sys/kernel/osrelease"), proc("cmdline"), info.Name, info.Version, info.OCIRuntime))
}

// proc is a file of the kernel, or why it cannot be read, which tells systems apart as well.
func proc(name string) string {
	text, err := os.ReadFile("/proc/" + name)
	if err != nil {
		return err.Error() + "\n"
	}
	return string(text)
}

func (g *Gate) setSystem(system string) {
	passed, err := os.ReadFile(g.cfg.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.cfg.Log.Warn("read on which system pods have run", "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if system != g.system {
		g.system, g.proven, g.last, g.doubt = system, string(passed) == system, nil, doubt{}
	}
	g.kick()
}

// Doubt says that a pod has failed to start. A trial then tells whether the pod or the machine is at fault, unless
// there has just been one for that, or the system is not proven anyway. It does not block.
func (g *Gate) Doubt() (tried bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.proven || time.Since(g.doubt.since) < doubtEvery {
		return false
	}
	g.doubt = doubt{since: time.Now(), open: true}
	g.kick()
	return true
}

func (g *Gate) kick() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// State tells what is known now.
func (g *Gate) State() State {
	g.mu.Lock()
	defer g.mu.Unlock()
	return State{
		Pending: g.system != "" && !g.proven && g.last == nil, Running: g.running, Result: g.last,
		Broken: g.doubt.failures > 1,
	}
}

// Run runs the trials that are due until ctx ends.
func (g *Gate) Run(ctx context.Context) {
	for pause := firstRetry; ctx.Err() == nil; {
		if g.due() {
			if _, err := g.Try(ctx); err != nil && ctx.Err() == nil {
				g.cfg.Log.Warn("run the trial pod", "err", err)
			}
		}
		select {
		case <-g.wake: // by the trial itself, or before its end
		default:
		}
		var again <-chan time.Time
		if g.due() {
			again, pause = time.After(min(pause, g.longestPause())), backoff.Next(pause, firstRetry, lastRetry)
		} else {
			pause = firstRetry
		}
		select {
		case <-ctx.Done():
		case <-g.wake:
		case <-again:
		}
	}
}

func (g *Gate) due() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.system != "" && !g.proven || g.doubt.open
}

func (g *Gate) longestPause() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch g.doubt.failures {
	case 0:
		return lastRetry
	case 1: // a pod waits for the verdict
		return 2 * time.Second
	}
	return doubtEvery
}

// Try runs a trial now, after one that is running, and takes its result for this system's.
func (g *Gate) Try(ctx context.Context) (Result, error) {
	g.turn.Lock()
	defer g.turn.Unlock()
	g.mu.Lock()
	system := g.system
	g.running = true
	g.mu.Unlock()
	result, err := g.cfg.Try(ctx)
	passed := len(result.Failed()) == 0
	g.mu.Lock()
	g.running = false
	counts := result != nil && system == g.system
	if counts {
		if g.proven && !passed {
			g.kick() // it is repeated from now on
		}
		g.last, g.proven = result, passed
		if step, _ := result.Fatal(); g.doubt.open && step.Name == "start" {
			g.doubt.failures++
		} else {
			g.doubt = doubt{since: g.doubt.since}
		}
	}
	g.mu.Unlock()
	if counts {
		g.cfg.Changed()
		err = errors.Join(err, g.remember(system, passed))
	}
	return result, err
}

// remember needs no fsync: a file that is lost or torn costs one more trial.
func (g *Gate) remember(system string, passed bool) error {
	if passed {
		return os.WriteFile(g.cfg.File, []byte(system), 0o600)
	}
	if err := os.Remove(g.cfg.File); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
