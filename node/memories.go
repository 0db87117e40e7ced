package node

import (
	"cmp"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// memories are by container name. Every container of the pod has one.
type memories map[string]*plan.Memory

// complete fills in what the state file did not have, from the status in the API.
func (all memories) complete(pod *v1.Pod) {
	for _, c := range spec.Containers(pod) {
		if all[c.Name] == nil {
			all[c.Name] = remembered(pod, c.Name)
		}
		if m := all[c.Name]; m.MemoryRequest == nil && m.Attempt >= 0 {
			m.RunsWith(c, cmp.Or(m.Resources, new(spec.Resources(pod, c))))
		}
	}
}

// remembered builds a memory from the container's status in the API.
func remembered(pod *v1.Pod, name string) *plan.Memory {
	m := plan.NewMemory()
	if s := containerStatus(&pod.Status, name); s != nil && (s.RestartCount > 0 || s.ContainerID != "") {
		m.Attempt = int(s.RestartCount)
		m.Last = s.LastTerminationState.Terminated
		if end := s.State.Terminated; end != nil {
			m.Ended, m.Fresh = end, false
		}
	}
	return m
}

// containerStatus returns the status of a container, or nil. status may be nil.
func containerStatus(status *v1.PodStatus, name string) *v1.ContainerStatus {
	if status == nil {
		return nil
	}
	for _, list := range [][]v1.ContainerStatus{
		status.InitContainerStatuses, status.ContainerStatuses, status.EphemeralContainerStatuses,
	} {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// applyOptions gives each memory the options of its container, and what the API knows about the container's earlier runs.
// loaded is whether the memories come from the state file.
func (all memories) applyOptions(p podContext, loaded bool) {
	if p.optionsErr != nil {
		return // no container of such a pod is created, and its status says why
	}
	pod := p.pod
	exited, resumes, err := podoptions.Resumes(pod)
	if err != nil {
		p.warn("all containers of the pod run", "err", err)
	}
	for _, c := range pod.Spec.Containers {
		m := all[c.Name]
		m.Options = p.options.Container(c.Name).Lifecycle
		if replica.FollowsFirst(pod) { // so that [StartOrder] is asked, which knows the rule
			m.Options.DependsOn = append(slices.Clip(m.Options.DependsOn), podoptions.Dependency{Kind: "Deployment"})
		}
		m.Resuming = m.Resuming || resumes && m.Attempt < 0
		if pod.Spec.RestartPolicy != v1.RestartPolicyAlways {
			m.Options.Restart = nil
		}
		switch code, ended := exited[c.Name]; {
		case m.Options.Restart == nil:
		case ended && m.Attempt < 0:
			m.Attempt, m.Fresh, m.Ended, m.Fate, m.Resuming = 0, false, endedBefore(pod, code), plan.Stays, false
		case !loaded && m.Ended != nil && podoptions.StateOf(pod, c.Name).Final:
			m.Fate = plan.Stays
		}
	}
}

// endedBefore is the end of a container in the pod from which this one has taken over.
func endedBefore(pod *v1.Pod, code int32) *v1.ContainerStateTerminated {
	at := metav1.NewTime(pod.CreationTimestamp.Time)
	end := &v1.ContainerStateTerminated{
		ExitCode: code, Reason: "Completed", StartedAt: at, FinishedAt: at,
		Message: "The container ended in the pod that this one replaces, and is not run again",
	}
	if code != 0 {
		end.Reason = "Error"
	}
	return end
}

// anyCreated reports whether a container of the pod was ever created.
func (all memories) anyCreated() bool {
	for _, m := range all {
		if m.Attempt >= 0 {
			return true
		}
	}
	return false
}

// awaitingDevices returns the names of the containers that wait for a device.
func (all memories) awaitingDevices() (names []string) {
	for name, m := range all {
		if m.Waiting != nil && m.Waiting.Reason == waitingForDevice {
			names = append(names, name)
		}
	}
	return names
}
