package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// setup is how far the sandbox is prepared for containers.
type setup struct {
	attempt  int                // of the sandbox
	bounds   *runtime.Resources // of the running sandbox; nil: not known
	attached bool               // to the network
	// unplugged: the sandbox has lost its interface, but not its addresses. See [plan.Unplug].
	unplugged bool
	lanDown   bool // see [Agent.LANDown]
	podIPs    []string
	retryAt   time.Time // of the next action for the pod as a whole
	failures  int       // of such actions in a row
	doubted   bool      // see [podState.doubtMachine]
	refusal   error     // why the engine refused the last sandbox, if that is the pod's fault
	withheld  error     // why the volumes were not set up, if a test restore blocks them
	timeout   startTimeout
}

// A failed action for the pod as a whole is tried again after 1 s, doubling to 2 min.
const (
	firstRetry = time.Second
	lastRetry  = 2 * time.Minute
)

func (s *setup) resetBackoff() { s.failures, s.retryAt = 0, time.Time{} }

// podIP returns the pod's first address, or "".
func (s *setup) podIP() string {
	if len(s.podIPs) == 0 {
		return ""
	}
	return s.podIPs[0]
}

// A sandboxTask is the owner's side of a task for the pod as a whole. Each of its actions ends by calling done once.
type sandboxTask struct {
	*task
	done func(error)
}

// launchForPod begins a task for the pod as a whole. If the action fails, an event with that reason and format is recorded, and
// the next action is delayed.
func (s *podState) launchForPod(what plan.Task, reason, format string, action func(sandboxTask)) {
	s.launch(wholePod, what, func(t *task) {
		action(sandboxTask{t, func(err error) {
			s.obstacles.noteSetup(t.Task, s.view.sandbox != nil, err, fmt.Sprintf(format, err))
			if err == nil {
				s.setup.resetBackoff()
			} else {
				s.setupFailed(t, reason, format, err)
			}
		}})
	})
}

func (s *podState) setupFailed(t *task, reason, format string, err error) {
	delay := backoff.Delay(s.setup.failures, firstRetry, lastRetry)
	ofLAN := errors.As(err, new(*podoptions.LANFault))
	if errors.As(err, new(mountpoint.Unmounted)) || ofLAN {
		delay = min(delay, retryConfig) // no event announces a new mount, or an address that has become free
	}
	s.setup.failures++
	s.setup.retryAt = time.Now().Add(delay)
	s.view.markDirty()
	if t.canceled() {
		return
	}
	s.event(v1.EventTypeWarning, reason, format, err)
	s.warn("act for pod", "action", t.Kind, "err", err, "retry", delay)
	if t.Kind == plan.RunSandbox && !errors.Is(err, runtime.ErrBadSysctl) || t.Kind == plan.Attach && !ofLAN {
		s.doubtMachine()
	}
}

// then returns the apply function of a last phase: it calls succeeded unless the phase has failed, and ends the action.
func (t sandboxTask) then(succeeded func()) func(error) {
	return func(err error) {
		if err == nil {
			succeeded()
		}
		t.done(err)
	}
}

// create makes a sandbox, and attaches it at once where that is possible: another step would only cost time.
func (t sandboxTask) create() {
	s := t.state
	s.setup.attempt++
	wanted, err := s.sandboxSpec()
	if errors.Is(err, errOrphaned) {
		t.done(nil) // the next step waits
		return
	} else if err != nil {
		t.done(err)
		return
	}
	calls, deadline := s.sandboxCalls(), s.setup.timeout.deadline()
	t.run(func(ctx context.Context) (runtime.Sandbox, error) { return calls.create(ctx, wanted, deadline.at) },
		func(sandbox runtime.Sandbox, err error) {
			s.setup.timeout.note(deadline)
			if s.setup.refusal = nil; errors.Is(err, runtime.ErrBadSysctl) {
				s.setup.refusal = cmp.Or(errors.Unwrap(err), err) // without the sandbox's name, which changes with each try
			}
			if err != nil {
				t.done(err)
				return
			}
			s.view.sandbox, s.setup.attached, s.ending.torn, s.setup.bounds = &sandbox, false, notTorn, &wanted.Resources
			// An address on a LAN has to wait until the fence knows the sandbox.
			if s.pod.Spec.HostNetwork || sandbox.Running && !s.onLAN() {
				t.attach()
			} else {
				t.done(nil)
			}
		})
}

// sandboxSpec translates the pod into the spec of its next sandbox.
func (s *podState) sandboxSpec() (runtime.SandboxSpec, error) {
	if err := s.admission.checkOptions(s.podContext); err != nil {
		return runtime.SandboxSpec{}, err
	}
	wanted, err := spec.Sandbox(s.pod, s.options, s.setup.attempt, s.a.cfg.ClusterDomain)
	if err == nil && s.isGuest() {
		err = s.a.sharing.join(&wanted, s.podContext)
	}
	return wanted, err
}

// attach gives the sandbox its addresses and the pod its /etc.
func (t sandboxTask) attach() {
	s := t.state
	if s.view.sandbox == nil {
		t.done(nil) // the next step makes another
		return
	}
	if s.isGuest() {
		t.attachGuest()
		return
	}
	t.run(s.sandboxCalls().attach, func(ips []string, err error) {
		if err == nil {
			s.setup.podIPs, s.setup.attached, s.setup.unplugged, s.setup.lanDown = ips, true, false, false
		}
		t.done(err)
	})
}

// unplug removes the interface from the sandbox.
func (t sandboxTask) unplug() {
	s := t.state
	t.try(s.sandboxCalls().unplug, t.then(func() { s.setup.unplugged = true }))
}

// remove removes a sandbox so that the next can be made. The sandbox is dead, or the end of the action's container restarts all
// containers, or orders have left it empty.
func (t sandboxTask) remove(action plan.Action) {
	s, old := t.state, t.state.view.sandbox
	trigger, ordered := action.Container, action.Order != ""
	if old == nil {
		t.done(nil)
		return
	}
	if trigger == "" && !ordered {
		s.event(v1.EventTypeNormal, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
	}
	t.try(s.sandboxCalls().remove, t.then(func() {
		if ordered {
			plan.SandboxRenewed(s.pod, s.memory, old, time.Now(), s.terminated)
			s.files.ready = false // its volumes may be replaced or moved while it is stopped
		} else {
			plan.SandboxReplaced(s.pod, s.memory, old, time.Now(), s.terminated)
		}
		if trigger != "" {
			plan.Reset(s.pod, s.memory, trigger)
		} else if !s.setup.attached { // it ended before this daemon began, as in a reboot: that was no crash
			for _, m := range s.memory {
				m.Backoff = 0
			}
		}
		s.view.sandbox, s.setup.attached = nil, false
	}))
}

// tearDown ends what is left when no container runs any more. Unless remove is set, the containers remain for their logs.
func (t sandboxTask) tearDown(remove bool) {
	s := t.state
	s.a.unfollow(s.pod.UID)
	for name, m := range s.memory {
		if c := plan.Newest(s.view.sandbox, name); c != nil && m.Ended == nil && !m.Fresh && c.State == runtime.Exited {
			m.Ended = s.terminated(name, c)
		}
	}
	calls := s.sandboxCalls()
	if !remove {
		t.try(calls.stop, t.then(func() {
			s.ending.torn, s.setup.attached = tornStopped, false
			s.view.markDirty()
		}))
		return
	}
	keepsLayers, inAPI := s.ending.reason != evicted, !s.gone // an eviction has to free the layers
	t.try(func(ctx context.Context) error { return calls.erase(ctx, keepsLayers, inAPI) },
		t.then(func() { s.ending.torn, s.setup.attached, s.view.sandbox = tornRemoved, false, nil }))
}
