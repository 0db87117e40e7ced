package node

import (
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/status"
	"github.com/rundigitalplatform/rookery/runtime"
)

// podState is all that the agent knows about one pod. Only the pod's owner uses it: see [worker].
type podState struct {
	podContext
	w    *worker
	gone bool // the API no longer has the pod

	stepDue  bool
	wake     *time.Timer // requests the next step
	deferred []func()    // see [podState.afterPublish]

	view      view
	setup     setup
	files     files
	admission admission
	activity  activity
	ending    ending
	reports   reports
	obstacles obstacles
	notices   notices
	hold      *startHold // nil: the sandbox has not waited for dependencies

	tasks    tasks
	memory   memories
	probes   probes
	attempts attempts
	images   map[string]*runtime.Image // by container name
	ran      map[string]string         // the IDs of the images that the pod last ran, by reference
}

// attempts are by container ID.
type attempts map[string]*attempt

// An attempt is what the agent knows about one run of a container, beyond what the engine reports.
type attempt struct {
	ours      bool              // this daemon started it
	gone      bool              // it has no process, whatever the engine last reported
	unhealthy string            // why it must be restarted; empty: it need not be
	starved   *int64            // its grace period in seconds, if the restart is for resource pressure
	thawed    time.Time         // when a user last paused or unpaused it
	stopped   bool              // this daemon stopped it
	failed    string            // the probe or hook that caused the stop; empty: it was an ordinary stop
	message   *string           // its termination message; nil: not read yet
	asked     bool              // the engine was asked for its user
	user      *v1.ContainerUser // nil: not known
}

// of returns the attempt with a container ID, and creates it if necessary.
func (all attempts) of(id string) *attempt {
	if all[id] == nil {
		all[id] = &attempt{}
	}
	return all[id]
}

// newPodState is called with the agent's mu.
func newPodState(w *worker, p podContext) *podState {
	s := &podState{
		podContext: p, w: w,
		// A pod that arrives after the first list of sandboxes has no sandbox yet.
		view:      view{known: p.a.list.known, alone: p.a.list.apart},
		obstacles: obstacles{}, notices: notices{}, tasks: tasks{}, memory: memories{}, probes: probes{}, attempts: attempts{},
		images: map[string]*runtime.Image{}, ran: map[string]string{},
	}
	s.load()
	if !podutil.IsPodTerminal(s.pod) { // before any new pod is admitted
		s.a.ledger.devices.Restore(s.pod.UID, s.admission.devices)
	}
	s.memory.complete(s.pod)
	s.memory.applyOptions(p, s.reports.saved != nil)
	for _, ip := range s.pod.Status.PodIPs {
		s.setup.podIPs = append(s.setup.podIPs, ip.IP)
	}
	return s
}

// update takes in a newer version of the pod.
func (s *podState) update(pod *v1.Pod) {
	s.files.stale = s.files.stale || downwardChanged(s.pod, pod)
	s.podContext = s.with(pod)
	for i := range pod.Spec.EphemeralContainers { // the only containers that are added later
		if name := pod.Spec.EphemeralContainers[i].Name; s.memory[name] == nil {
			s.memory[name] = plan.NewMemory()
		}
	}
	s.requestStep()
}

// deleted notes that the API no longer has the pod.
func (s *podState) deleted() {
	s.gone = true
	s.requestStep()
}

func (s *podState) requestStep() { s.stepDue = true }

// requestStepIfNew requests a step if there is something to do or to report, such as a new address of the machine.
func (s *podState) requestStepIfNew() {
	same := func(reported v1.HostIP, ip string) bool { return reported.IP == ip }
	if s.view.dirty && s.view.late == nil || s.reports.status == nil ||
		!slices.EqualFunc(s.reports.status.HostIPs, s.a.cfg.hostIPs(), same) {
		s.requestStep()
	}
}

// wakeAt requests a step at that time, in place of the one that was requested before; zero: never.
func (s *podState) wakeAt(at time.Time) { s.schedule(&s.wake, at, (*podState).requestStep) }

// schedule replaces a timer by one that applies a change at that time; zero: by none.
func (s *podState) schedule(timer **time.Timer, at time.Time, change func(*podState)) {
	if *timer != nil {
		(*timer).Stop()
		*timer = nil
	}
	if w := s.w; !at.IsZero() && !w.closed() {
		*timer = time.AfterFunc(time.Until(at), func() { w.send(change) })
	}
}

// close ends the pod's tasks, probes and timers. Its containers keep running.
func (s *podState) close() {
	s.w.cancel()
	s.wakeAt(time.Time{})
	s.renewAt(time.Time{})
}

// begun reports whether any part of the pod is on this peer, or has been.
func (s *podState) begun() bool { return s.view.sandbox != nil || s.memory.anyCreated() }

// terminated translates a container that has exited.
func (s *podState) terminated(name string, c *runtime.Container) *v1.ContainerStateTerminated {
	end := status.Terminated(c, ptr.Deref(s.attempts.of(c.ID).message, ""))
	if _, attempt, ok := spec.ContainerIdentity(*c); ok && s.memory[name] != nil && s.memory[name].Attempt == attempt {
		return s.memory[name].Outcome(end)
	}
	return end
}
