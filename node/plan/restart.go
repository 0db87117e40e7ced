package plan

import (
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Fate is what follows the end of a container's newest attempt under a restart policy of Docker's. It is decided once,
// when the end is first seen: only then can it be told whether the sandbox has outlived the container.
type Fate string

// The fates. The zero value: the attempt has not ended, or that has not been seen yet.
const (
	Again Fate = "again"
	Stays Fate = "stays"
)

// Restarting is what is remembered of a container for the option [podoptions.Restart].
type Restarting struct {
	Fate     Fate `json:"fate,omitempty"`
	Attempts int  `json:"attempts,omitempty"` // restarts that count against MaxAttempts
	// Resuming says that the next start follows an interruption, here or on another machine. Resumed is when it was.
	Resuming bool      `json:"resuming,omitempty"`
	Resumed  time.Time `json:"resumed,omitzero"`
	// Unsynced: the container has lost its sandbox without being stopped, as in a power loss, and not run for long since.
	Unsynced bool `json:"unsynced,omitempty"`
	// Renewed: the newest attempt has crashed, and its sandbox was then removed on purpose. That is no interruption.
	Renewed bool `json:"renewed,omitempty"`

	judged time.Time // when this daemon decided the fate
}

// Docker's backoff: 100 ms doubling to a minute, forgotten after a run of 10 s.
const (
	firstDockerBackoff = 100 * time.Millisecond
	maxDockerBackoff   = time.Minute
	resetDockerBackoff = 10 * time.Second
)

const (
	// After an interruption, what a container needs may come later than it does. So whatever its policy, it is tried
	// again for recoveryTime if it fails within earlyFailure.
	recoveryTime = 3 * time.Minute
	earlyFailure = time.Minute
	// For hurryTime its backoff is hurryBackoff at most: that is added to the time of a failover.
	hurryTime    = time.Minute
	hurryBackoff = 2 * time.Second
	// withSandbox is how much later than a container its sandbox may be seen dead when both were stopped together.
	withSandbox = 10 * time.Second
)

// Restarts says whether the container runs again now that its newest attempt has ended so.
func (m *Memory) Restarts(pod *v1.Pod, c *v1.Container, end *v1.ContainerStateTerminated) bool {
	return m.Fate != Stays && Restarts(pod, c, end)
}

// judge decides the fate of a container that has ended under a restart policy of Docker's.
func (m *Memory) judge(in Input, name string, terminated func(string, *runtime.Container) *v1.ContainerStateTerminated) {
	if m.Options.Restart == nil || !in.Halt.Since.IsZero() || m.Fresh {
		return
	}
	if m.Resuming && m.Fate == "" {
		m.Resuming, m.Resumed = false, in.Now
	}
	end, alive := Ended(in.Sandbox, name, m), in.Sandbox != nil && in.Sandbox.Running && !in.Fenced
	switch {
	case end == nil:
		if m.Fate == Stays { // its start only seemed to have failed
			m.Fate = ""
		}
	case m.OwesStart():
		m.Fate, m.Attempts, m.Backoff, m.Resuming, m.Resumed = Again, 0, 0, false, time.Time{}
	case m.Order.Verb.Stops():
		m.stay(in, name, terminated)
	case m.Fate == Stays:
		if !alive && (in.Now.Sub(m.judged) < withSandbox || end.ExitCode == killed && end.Reason != "OOMKilled") {
			m.Resume()
		}
	case m.Renewed:
	case !alive || m.Interrupted || end.Reason == statusUnknown:
		m.Resume()
	case m.Fate == Again:
	case in.Now.Sub(m.Signalled) > bySignal && m.retries(end, in.Now):
		m.Fate, m.judged, m.Backoff = Again, in.Now, m.nextBackoff(end, in.Now)
	default:
		m.stay(in, name, terminated)
		m.judged = in.Now
	}
}

// stay leaves a container ended.
func (m *Memory) stay(in Input, name string, terminated func(string, *runtime.Container) *v1.ContainerStateTerminated) {
	if m.Ended == nil { // it outlasts the engine's container
		m.Ended = terminated(name, Newest(in.Sandbox, name))
	}
	m.Fate, m.Waiting = Stays, nil
}

// Interrupt notes that the end of the newest attempt is not its own doing, so that it starts again whatever its policy.
func (m *Memory) Interrupt() {
	if m.Options.Restart != nil {
		m.Fate, m.Backoff = Again, backoff.Next(m.Backoff, firstDockerBackoff, maxDockerBackoff)
	}
}

// Resume has a container start at once that did not end by itself.
func (m *Memory) Resume() { m.Fate, m.Resuming, m.Attempts, m.Backoff = Again, true, 0, 0 }

// Torn tells, once, that the attempt which was just created has to begin from its image: a power loss may have damaged
// its writable layer, and it still ends early when what it needs has had hurryTime to come back.
func (m *Memory) Torn(now time.Time) bool {
	if !m.Unsynced || m.Resuming || m.OwesStart() || m.Last == nil || now.Sub(m.Resumed).Abs() < hurryTime {
		return false
	}
	m.Unsynced = false
	return ran(m.Last) < earlyFailure
}

// retries tells whether a container that has ended by itself starts again, and counts that.
func (m *Memory) retries(end *v1.ContainerStateTerminated, now time.Time) bool {
	if end.ExitCode != 0 && ran(end) < earlyFailure && now.Sub(m.Resumed).Abs() < recoveryTime {
		return true
	}
	r := m.Options.Restart
	if r.Window.Duration > 0 && ran(end) >= r.Window.Duration {
		m.Attempts = 0
	}
	if r.Policy == podoptions.RestartNo || r.Policy == podoptions.RestartOnFailure && end.ExitCode == 0 ||
		r.MaxAttempts > 0 && m.Attempts >= r.MaxAttempts {
		return false
	}
	m.Attempts++
	return true
}

func (m *Memory) nextBackoff(end *v1.ContainerStateTerminated, now time.Time) time.Duration {
	if delay := m.Options.Restart.Delay.Duration; delay > 0 {
		return max(delay, firstDockerBackoff)
	}
	last, limit := m.Backoff, maxDockerBackoff
	if ran(end) >= resetDockerBackoff {
		last = 0
	}
	if now.Sub(m.Resumed).Abs() < hurryTime {
		limit = hurryBackoff
	}
	return backoff.Next(last, firstDockerBackoff, limit)
}

// dockerDue counts the backoff from when the end was seen, if this daemon saw it: the engine tells only the second.
func (m *Memory) dockerDue(end *v1.ContainerStateTerminated) time.Time {
	if m.judged.After(end.FinishedAt.Time) {
		return m.judged.Add(m.Backoff)
	}
	return end.FinishedAt.Add(m.Backoff)
}
