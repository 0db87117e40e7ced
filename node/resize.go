package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// resizeContainer changes a running container's resources in place.
func resizeContainer(t *task, action plan.Action) {
	s := t.state
	c := spec.Find(s.pod, action.Container)
	if c == nil {
		return
	}
	calls, want := s.sandboxCalls(), spec.Resources(s.pod, c)
	t.try(func(ctx context.Context) error { return calls.resizeContainer(ctx, action.ID, want) }, func(err error) {
		m := s.memory[c.Name]
		if err == nil {
			s.containerEvent(c.Name, v1.EventTypeNormal, "ResizeCompleted", "Container resized")
			m.Resizing, m.Wanted, m.Retry = "", nil, time.Time{}
			m.RunsWith(c, &want)
			return
		}
		if !t.canceled() {
			s.containerEvent(c.Name, v1.EventTypeWarning, "ResizeError", "Error resizing container: %v", err)
		}
		m.Resizing, m.Wanted, m.Retry = err.Error(), &want, time.Now().Add(retryConfig)
	})
}

// resizeContainer refuses a memory limit below what the container uses, which would kill it. The container may free memory
// before the next try.
func (c sandboxCalls) resizeContainer(ctx context.Context, id string, want runtime.Resources) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if limit := want.MemoryLimit; limit != 0 && c.sandbox != nil && !c.a.cfg.Host.Unenforced.Memory {
		used, err := c.a.cfg.Runtime.Usage(ctx, *c.sandbox)
		if err != nil {
			return err
		}
		if have := used[id].Memory; have >= limit {
			return fmt.Errorf("attempting to set memory limit (%d) below current usage (%d)", limit, have)
		}
	}
	return c.a.cfg.Runtime.UpdateContainer(ctx, id, want)
}

// resizeSandbox is a task that changes the resources of the pod as a whole.
const resizeSandbox plan.Kind = "resize sandbox"

// resizeSandbox gives the sandbox the resources that the pod names, after a resize or if the state file is lost. It returns
// when to call it again; zero: at the next change.
func (s *podState) resizeSandbox(now time.Time) time.Time {
	want := spec.PodResources(s.pod)
	sized := s.setup.bounds != nil && *s.setup.bounds == want
	if sized || s.ending.begun() || !s.view.running() || s.tasks[wholePod] != nil || s.admission.room.reason != "" {
		return time.Time{}
	}
	if now.Before(s.setup.retryAt) {
		return s.setup.retryAt
	}
	calls := s.sandboxCalls()
	s.launchForPod(plan.Task{Kind: resizeSandbox}, "ResizeError", "Error resizing pod: %v", func(t sandboxTask) {
		t.try(func(ctx context.Context) error { return calls.resize(ctx, want) }, t.then(func() { s.setup.bounds = &want }))
	})
	return time.Time{}
}

// resize changes the sandbox's resources. It only logs a failure if the sandbox is gone, or has a weight and no limit.
func (c sandboxCalls) resize(ctx context.Context, want runtime.Resources) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := c.a.cfg.Runtime.UpdateSandbox(ctx, *c.sandbox, want)
	if err != nil && (errors.Is(err, runtime.ErrNotFound) || want.CPUQuota == 0 && want.MemoryLimit == 0) && ctx.Err() == nil {
		c.warn("weigh pod", "err", err)
		return nil
	}
	return err
}

// room is why a pod's new resources do not fit, in kubelet's words; empty if they do.
type room struct{ reason, message string }

// book enters what the pod requests now in the ledger, if it runs with that or that fits beside the other pods.
func (s *podState) book() {
	s.admission.room = room{}
	if s.resizes() {
		s.admission.room = s.a.ledger.resize(s.pod, s.a.node.allocatable())
	} else {
		s.a.ledger.update(s.pod)
	}
}

// resizes reports whether a container or the sandbox runs with other resources than the pod names.
func (s *podState) resizes() bool {
	if s.ending.begun() {
		return false
	}
	if s.setup.bounds != nil && *s.setup.bounds != spec.PodResources(s.pod) && s.view.running() {
		return true
	}
	return slices.ContainsFunc(spec.Containers(s.pod), func(c *v1.Container) bool {
		m, actual := s.memory[c.Name], plan.Newest(s.view.sandbox, c.Name)
		return actual != nil && actual.State == runtime.Running && m.NeedsResize(s.pod, c)
	})
}

// resizeAgain is when a pod that did not fit is looked at again.
const resizeAgain = 30 * time.Second

// addResize adds kubelet's conditions for resources that are not yet what the pod names.
func (r statusReport) addResize(out *v1.PodStatus) {
	old := slices.Clone(out.Conditions)
	out.Conditions = slices.DeleteFunc(out.Conditions, func(c v1.PodCondition) bool {
		return c.Type == v1.PodResizePending || c.Type == v1.PodResizeInProgress
	})
	if !r.resizes() {
		return
	}
	next := v1.PodCondition{
		Type: v1.PodResizeInProgress, Status: v1.ConditionTrue,
		ObservedGeneration: r.pod.Generation, LastTransitionTime: metav1.NewTime(r.now),
	}
	if room := r.admission.room; room.reason != "" {
		next.Type, next.Reason, next.Message = v1.PodResizePending, room.reason, room.message
		r.warnOnce("resize", "Resize"+room.reason, "%s", room.message)
	}
	for _, c := range spec.Containers(r.pod) {
		m := r.memory[c.Name]
		if next.Type == v1.PodResizeInProgress && m.Wanted != nil && *m.Wanted == spec.Resources(r.pod, c) {
			next.Reason, next.Message = v1.PodReasonError, m.Resizing
		}
	}
	for _, c := range old {
		if c.Type == next.Type && c.Reason == next.Reason && c.Message == next.Message {
			next.LastTransitionTime = c.LastTransitionTime
		}
	}
	out.Conditions = append(out.Conditions, next)
}
