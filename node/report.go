package node

import (
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/status"
	"github.com/rundigitalplatform/rookery/runtime"
)

// reports is what was last reported about the pod.
type reports struct {
	status   *v1.PodStatus // never changed in place
	saved    []byte        // the content of the state file
	use      claimUse
	silenced bool // the leader has marked the pod not ready since this peer became unhealthy
}

// A statusReport computes the status of a pod at one moment.
type statusReport struct {
	*podState
	now time.Time
}

// report computes the pod's status, and keeps it as the last one. done is [plan.Result.Done].
func (s *podState) report(now time.Time, done bool) v1.PodStatus {
	hostIPs := s.a.cfg.hostIPs()
	// The addresses of a pod do not change, but its machine may have got its second one.
	if s.pod.Spec.HostNetwork && len(s.setup.podIPs) == 1 && len(hostIPs) == 2 && s.setup.podIPs[0] == hostIPs[0] {
		s.setup.podIPs = hostIPs
	}
	s.reports.silenced = (health.Silenced(s.pod) || s.reports.silenced) && s.a.cfg.unfit() != ""
	out := statusReport{s, now}.build(hostIPs, done)
	s.reports.status = &out
	return out
}

// UnreadyPod returns the status of a pod of this peer, if it is not Ready. The API has an older one while it takes no
// writes, as on a full disk.
func (a *Agent) UnreadyPod(uid types.UID) (actual v1.PodStatus, unready bool) {
	own := a.ownStatus(uid)
	if own == nil || podutil.IsPodReadyConditionTrue(*own) {
		return actual, false
	}
	return *own.DeepCopy(), true
}

func (r statusReport) build(hostIPs []string, done bool) v1.PodStatus {
	end := r.ending
	in := status.Input{
		Pod: withReported(r.pod, r.reports.status), Now: r.now,
		PodIPs: r.setup.podIPs, HostIPs: hostIPs,
		SandboxReady: r.view.running() && len(r.setup.podIPs) > 0,
		Initialized:  r.initialized(),
		Leaving:      end.begun() && !end.halt.Remove,
		Rejected:     end.reason != "" && !r.admission.admitted && !r.begun(),
		Ended:        done && !end.halt.Resumes,
		Failed:       end.reason, Message: end.message, Disruption: end.disruption,
		RecursiveReadOnly: r.a.recursiveReadOnly,
		Sized:             r.setup.bounds != nil && *r.setup.bounds == spec.PodResources(r.pod),
		Restarting:        !end.begun() && plan.Trigger(r.pod, r.view.sandbox, r.memory) != nil,
		Containers:        map[string]status.Container{},
	}
	for _, c := range spec.Containers(r.pod) {
		k := r.container(c)
		k.Ready = k.Ready && !r.reports.silenced && (k.Actual == nil || !r.attempts.of(k.Actual.ID).gone)
		in.Containers[c.Name] = k
	}
	out := status.Build(in)
	r.addResize(&out)
	return out
}

func (r statusReport) container(c *v1.Container) status.Container {
	m := r.memory[c.Name]
	k := status.Container{
		Restarts: m.Attempt,
		Last:     m.Last,
		Old:      containerStatus(&r.pod.Status, c.Name),
		Image:    r.images[c.Name],
		Ended:    m.Ended,
		Sized:    m.Resources != nil && !m.NeedsResize(r.pod, c),
	}
	if !m.Fresh {
		k.Actual = plan.Newest(r.view.sandbox, c.Name)
	}
	if k.Actual != nil {
		k.User = r.attempts.of(k.Actual.ID).user
		if k.Ended == nil && k.Actual.State == runtime.Exited {
			k.Ended = r.terminated(c.Name, k.Actual)
		}
	}
	k.Started, k.Ready = r.probed(c, k.Actual)
	k.Started = k.Started && r.tasks.kind(c.Name) != plan.Start // postStart still runs
	k.Waiting = r.waiting(c, k.Ended)
	r.addLifecycle(c.Name, &k)
	return k
}

// probed returns what a container's probes say. actual may be nil.
func (r statusReport) probed(c *v1.Container, actual *runtime.Container) (started, ready bool) {
	unprobed := c.LivenessProbe == nil && c.ReadinessProbe == nil && c.StartupProbe == nil
	if actual == nil {
		return unprobed, unprobed
	}
	if set := r.probes.of(c.Name, actual.ID); set != nil {
		v := set.Verdict()
		return v.Started, v.Ready
	}
	if old := r.adoptedStatus(c.Name, actual.ID); old != nil && !unprobed { // it is not probed yet
		return ptr.Deref(old.Started, false), old.Ready
	}
	return unprobed, unprobed
}

// backoffEvent and a container's name are the key of an event that is recorded once for each attempt.
const backoffEvent = "backoff "

// waiting returns why a container waits, or nil. end is how its newest attempt has ended, or nil.
func (r statusReport) waiting(c *v1.Container, end *v1.ContainerStateTerminated) *v1.ContainerStateWaiting {
	pod, m := r.pod, r.memory[c.Name]
	switch {
	case r.ending.begun() && end != nil || m.Halted():
		return nil
	case r.setup.withheld != nil:
		return &v1.ContainerStateWaiting{Reason: string(health.HeldBack), Message: r.setup.withheld.Error()}
	case r.setup.refusal != nil && end == nil:
		return &v1.ContainerStateWaiting{Reason: "CreateContainerConfigError", Message: r.setup.refusal.Error()}
	case end != nil && m.Restarts(pod, c, end) && r.tasks[c.Name] == nil && r.now.Before(m.Due(end, r.now)) && m.Backoff > 0:
		r.warnOnce(backoffEvent+c.Name, "BackOff",
			"Back-off restarting failed container %s in pod %s_%s(%s)", c.Name, pod.Name, pod.Namespace, pod.UID)
		return &v1.ContainerStateWaiting{
			Reason: "CrashLoopBackOff",
			Message: fmt.Sprintf("back-off %s restarting failed container=%s pod=%s_%s(%s)",
				m.Backoff, c.Name, pod.Name, pod.Namespace, pod.UID),
		}
	}
	return m.Waiting
}

// addLifecycle adds to a container's report what follows from its options.
func (r statusReport) addLifecycle(name string, k *status.Container) {
	m, running := r.memory[name], k.Actual != nil && k.Actual.State == runtime.Running
	k.Report = m.Report(k.Actual)
	if !running && !m.Halted() && (m.Fate != plan.Stays || m.OwesStart()) && !r.ending.begun() {
		if o, found := r.obstacles.of(r.pod, name, r.tasks[wholePod], r.now); found {
			o.Order, o.Since = m.Order.ID, o.Since.UTC().Truncate(time.Second)
			k.Report.Obstacle = o
		}
	}
	switch {
	case m.Fate == plan.Stays, m.Order.Verb.Stops() && m.Obeyed:
		k.State = podoptions.Exited
	case running:
		health := r.healthOf(name, k.Actual)
		k.State, k.StateMessage = health.State, health.Output
		k.Ready = k.Ready && (k.State == "" || k.State == podoptions.Healthy)
	case (len(m.Options.DependsOn) > 0 || r.isGuest()) && k.Waiting == nil && !r.ending.begun():
		if waits := plan.Waits(r.input(r.now), name); waits != "" {
			k.Waiting = &v1.ContainerStateWaiting{Reason: "ContainerCreating", Message: waits}
		}
	}
}

// initialized reports whether the init containers are done.
func (r statusReport) initialized() bool {
	for i := range r.pod.Spec.Containers {
		if m := r.memory[r.pod.Spec.Containers[i].Name]; m.Attempt >= 0 && !m.Fresh {
			return true
		}
	}
	for i := range r.pod.Spec.InitContainers {
		c := &r.pod.Spec.InitContainers[i]
		if spec.IsSidecar(c) {
			if p, has := r.probes[c.Name]; !has || !p.set.Verdict().Started {
				return false
			}
		} else if end := plan.Ended(r.view.sandbox, c.Name, r.memory[c.Name]); end == nil || end.ExitCode != 0 {
			return false
		}
	}
	return true
}

// withReported returns the pod with the agent's own conditions and start time from its last status, which the API may not
// have yet. last may be nil.
func withReported(pod *v1.Pod, last *v1.PodStatus) *v1.Pod {
	if last == nil {
		return pod
	}
	pod = pod.DeepCopy()
	if pod.Status.StartTime == nil {
		pod.Status.StartTime = last.StartTime
	}
	for _, c := range last.Conditions {
		switch c.Type {
		case v1.PodReady, v1.ContainersReady, v1.PodInitialized, v1.PodReadyToStartContainers:
			setCondition(&pod.Status, c)
		default:
			if podoptions.IsStateCondition(c) {
				setCondition(&pod.Status, c)
			}
		}
	}
	return pod
}

func setCondition(s *v1.PodStatus, c v1.PodCondition) {
	for i := range s.Conditions {
		if s.Conditions[i].Type == c.Type {
			s.Conditions[i] = c
			return
		}
	}
	s.Conditions = append(s.Conditions, c)
}
