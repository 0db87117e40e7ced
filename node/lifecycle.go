package node

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/probe"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/status"
	"github.com/rundigitalplatform/rookery/runtime"
)

// labelCheck of a container has its health check as JSON, so that the next daemon need not ask for the image.
const labelCheck = "io.rookery.healthcheck"

// takeLifecycle gives the memories of a new worker the options of their containers, and what the API knows of them.
func (w *worker) takeLifecycle() {
	options, err := podoptions.Of(w.pod.Annotations)
	if err != nil {
		return // no container of such a pod is created, and its status says why
	}
	exited, resumes, err := podoptions.Resumes(w.pod)
	if err != nil {
		w.a.log.Warn("all containers of the pod run", "pod", w.uid, "err", err)
	}
	for _, c := range w.pod.Spec.Containers {
		m := w.memory[c.Name]
		m.Options = options.Container(c.Name).Lifecycle
		if replica.FollowsFirst(w.pod) { // so that [StartOrder] is asked, which knows the rule
			m.Options.DependsOn = append(m.Options.DependsOn, podoptions.Dependency{Kind: "Deployment"})
		}
		m.Resuming = m.Resuming || resumes && m.Attempt < 0
		if w.pod.Spec.RestartPolicy != v1.RestartPolicyAlways {
			m.Options.Restart = nil
		}
		switch code, ended := exited[c.Name]; {
		case m.Options.Restart == nil:
		case ended && m.Attempt < 0:
			m.Attempt, m.Fresh, m.Ended, m.Fate, m.Resuming = 0, false, endedBefore(w.pod, code), plan.Stays, false
		case w.reports.saved == nil && m.Ended != nil && podoptions.StateOf(w.pod, c.Name).Final:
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

// noteInterruption marks a pod with options as disrupted if it has finished because its machine lost its power: the
// failure policy of a Job goes by that. Called with mu.
func (w *worker) noteInterruption() {
	const killed = 137
	if w.pod.Annotations[podoptions.Annotation] == "" || w.view.sandbox != nil && w.view.sandbox.Running {
		return
	}
	for _, c := range w.pod.Spec.Containers {
		if end := plan.Ended(w.view.sandbox, c.Name, w.memory[c.Name]); end != nil && end.ExitCode == killed {
			w.ending.disruption = &v1.PodCondition{
				Type: v1.DisruptionTarget, Status: v1.ConditionTrue, Reason: v1.PodReasonTerminationByKubelet,
				Message: "The pod terminated when its machine or sandbox stopped.",
			}
		}
	}
}

// noteDeletion marks the unfinished pod of a Job with options as disrupted if it is deleted, as an eviction does. So
// that run counts as no attempt. Called with mu.
func (w *worker) noteDeletion() {
	_, noted := podutil.GetPodCondition(&w.pod.Status, v1.DisruptionTarget)
	if noted == nil && w.ending.halt.Remove && rerun.Applies(w.pod) && !podutil.IsPodTerminal(w.pod) {
		w.ending.disruption = &v1.PodCondition{
			Type: v1.DisruptionTarget, Status: v1.ConditionTrue, Reason: v1.PodReasonTerminationByKubelet,
			Message: "The pod was deleted before it had finished.",
		}
	}
}

// lifecycle are the options of a container.
func (w *worker) lifecycle(name string) podoptions.Lifecycle {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.memory[name].Options
}

// labelHealthcheck notes on a container that is about to be created how it is checked, if it is.
func (w *worker) labelHealthcheck(name string, created *runtime.ContainerSpec, image runtime.Image) {
	created.Labels[labelCheck] = "" // or it would be the image's
	if check := probe.CheckOf(w.lifecycle(name).Healthcheck, image); check != nil {
		text, _ := json.Marshal(check) // strings and numbers always encode
		created.Labels[labelCheck] = string(text)
	}
}

// checked is the health check of a running container, or nil. Called with mu.
func (w *worker) checked(name string, actual *runtime.Container, exec probe.Exec) *probe.Checked {
	text, m := actual.Labels[labelCheck], w.memory[name]
	if text == "" || m.Options.Healthcheck == nil { // then it is the image's label
		return nil
	}
	ranBefore := m.Attempt > 0 || m.Resuming || !m.Resumed.IsZero()
	c := &probe.Checked{Exec: exec, Before: w.healthBefore(name, actual.ID), Eager: ranBefore}
	if err := json.Unmarshal([]byte(text), &c.Check); err != nil {
		w.a.log.Warn("read health check: the container is not checked", "pod", w.uid, "container", name, "err", err)
		return nil
	}
	return c
}

// healthBefore is the health of a checked container before this daemon has checked it. Called with mu.
func (w *worker) healthBefore(name, id string) probe.Health {
	if old := oldStatus(w.pod, name); old != nil && old.ContainerID == "podman://"+id && !w.container(id).ours {
		for _, c := range w.pod.Status.Conditions {
			if c.Type == podoptions.StateCondition(name) && c.Reason != podoptions.Exited {
				return probe.Health{State: c.Reason, Output: c.Message}
			}
		}
	}
	return probe.Health{State: podoptions.Starting}
}

// reportLifecycle adds to a container's report what follows from its options. Called with mu.
func (w *worker) reportLifecycle(name string, k *status.Container, now time.Time) {
	m := w.memory[name]
	k.Report = m.Report(k.Actual)
	if (k.Actual == nil || k.Actual.State != runtime.Running) && !m.Halted() && (m.Fate != plan.Stays || m.OwesStart()) &&
		w.ending.halt.Since.IsZero() {
		k.Report.Obstacle = w.obstacleOf(name, now)
	}
	switch {
	case m.Fate == plan.Stays, m.Order.Verb.Stops() && m.Obeyed:
		k.State = podoptions.Exited
	case k.Actual != nil && k.Actual.State == runtime.Running:
		health := w.healthOf(name, k.Actual)
		k.State, k.StateMessage = health.State, health.Output
		k.Ready = k.Ready && (k.State == "" || k.State == podoptions.Healthy)
	case (len(m.Options.DependsOn) > 0 || podoptions.IsGuest(w.pod)) && k.Waiting == nil && w.ending.halt.Since.IsZero():
		if waits := plan.Waits(w.input(now), name); waits != "" {
			k.Waiting = &v1.ContainerStateWaiting{Reason: "ContainerCreating", Message: waits}
		}
	}
}

// healthOf is the health of a running container. Called with mu.
func (w *worker) healthOf(name string, actual *runtime.Container) probe.Health {
	if err := w.memory[name].PostStart.Err(); err != nil {
		return probe.Health{State: podoptions.Unhealthy, Output: "its postStart " + err.Error()}
	}
	if p := w.probes[name]; p != nil && p.id == actual.ID {
		return p.set.Verdict().Health
	}
	if actual.Labels[labelCheck] != "" && w.memory[name].Options.Healthcheck != nil {
		return w.healthBefore(name, actual.ID)
	}
	return probe.Health{}
}

// postStartHooks runs those of the container's options. As in Docker Compose, a container whose hook fails runs on; it
// counts as unhealthy.
func (w *worker) postStartHooks(ctx context.Context, name, id string) {
	result := w.runHooks(ctx, name, id, w.lifecycle(name).PostStart)
	if ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	w.memory[name].PostStart = result
	w.mu.Unlock()
	if err := result.Err(); err != nil {
		w.containerEvent(name, v1.EventTypeWarning, "FailedPostStartHook", "PostStartHook failed: %v", err)
	}
}

// runHooks runs hooks in order, until one fails.
func (w *worker) runHooks(ctx context.Context, name, id string, hooks []podoptions.Hook) (result podoptions.HookResult) {
	const reported = 1000 // bytes of output, which every peer stores
	pod := w.spec()
	var out limited
	for _, h := range hooks {
		exec, err := spec.Exec(pod, spec.Find(pod, name), h.Exec.Command(h.Command))
		if err == nil {
			exec.Streams, exec.ReferencePrefix = runtime.Streams{Stdout: &out, Stderr: &out}, podoptions.SecretPrefix
			result.ExitCode, err = w.a.cfg.Runtime.Exec(ctx, id, exec)
		}
		if err != nil {
			result.Error = fmt.Sprintf("%.*v", reported, err)
		}
		if result.Err() != nil {
			break
		}
	}
	result.Output = strings.ToValidUTF8(fmt.Sprintf("%.*s", reported, out.bytes()), "?")
	return result
}
