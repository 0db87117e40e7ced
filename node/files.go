package node

import (
	"context"
	"fmt"
	"maps"
	"time"

	v1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// refreshVolumes is a task that changes nothing about the sandbox.
const refreshVolumes plan.Kind = "refresh volumes"

// files is the state of the pod's volumes.
type files struct {
	ready    bool        // they are set up
	outdated bool        // see [podState.checkPaths]
	stale    bool        // their contents may be out of date
	retryAt  time.Time   // of the next refresh, after a failure
	failures int         // of refreshes in a row
	renew    *time.Timer // refreshes them before a token expires
}

// setupVolumes creates the pod's volumes, or brings their contents up to date.
func (t sandboxTask) setupVolumes() {
	s := t.state
	w, podIPs := s.w, s.setup.podIPs
	t.run(func(ctx context.Context) (time.Time, error) { return setupVolumes(ctx, w.snapshot(), podIPs) },
		func(renewAt time.Time, err error) {
			s.files.ready = s.files.ready || err == nil
			if s.setup.withheld = nil; heldBack(err) {
				s.setup.withheld = err
			}
			s.renewAt(renewAt)
			t.done(err)
		})
}

// setupVolumes returns when the first token in the pod's volumes has to be renewed; zero: never.
func setupVolumes(ctx context.Context, snap *snapshot, podIPs []string) (renewAt time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if snap.optionsErr != nil {
		return time.Time{}, snap.optionsErr
	}
	a := snap.a
	pod, err := a.plugins.mounting(snap.pod)
	if err != nil {
		return time.Time{}, fmt.Errorf("the kubelet's directory: %w", err)
	}
	a.follow(pod) // first, so that no change is missed
	objects := a.objects.forPod(ctx, pod.UID)
	if err := a.exclusive.take(snap, objects); err != nil {
		return time.Time{}, err
	}
	if a.cfg.Isolated && pod.Spec.HostNetwork {
		return time.Time{}, errIsolated
	}
	return a.mounts.Setup(ctx, pod, snap.info(podIPs), objects)
}

// renewAt refreshes the volumes at that time; zero: never.
func (s *podState) renewAt(at time.Time) { s.schedule(&s.files.renew, at, (*podState).refresh) }

// refresh notes that the contents of the volumes may be out of date, because an object has changed or a token expires.
func (s *podState) refresh() {
	s.files.stale = true
	if !s.files.ready {
		s.setup.retryAt = time.Time{} // the pod may be waiting for that object
	}
	s.requestStep()
}

// refreshFiles updates stale volumes, and returns when to call it again; zero: at the next change. A file whose source cannot
// be read keeps its content.
func (s *podState) refreshFiles(now time.Time) (wake time.Time) {
	f := &s.files
	switch {
	case !f.stale || !f.ready || f.outdated || s.tasks[wholePod] != nil || s.ending.begun():
		return time.Time{}
	case now.Before(f.retryAt):
		return f.retryAt
	}
	f.stale = false
	s.launch(wholePod, plan.Task{Kind: refreshVolumes}, func(t *task) {
		sandboxTask{t, func(err error) {
			if err == nil {
				f.failures, f.retryAt = 0, time.Time{}
				return
			}
			delay := backoff.Delay(f.failures, firstRetry, lastRetry)
			f.failures, f.stale, f.retryAt = f.failures+1, true, time.Now().Add(delay)
			if !t.canceled() {
				s.event(v1.EventTypeWarning, "FailedMount", "MountVolume.SetUp failed for %v", err)
				s.warn("refresh volumes", "err", err, "retry", delay)
			}
		}}.setupVolumes()
	})
	return time.Time{}
}

// checkPaths notes whether the pod's containers have a volume at an outdated path. Once they have ended, the volumes are set
// up again.
func (s *podState) checkPaths() {
	switch s.files.outdated = s.a.mounts.Outdated(s.pod.UID); {
	case !s.files.outdated:
	case s.view.running():
		s.tasks.cancelIf(plan.SetupVolumes, refreshVolumes) // such a task waits for these containers to end
	case s.tasks[wholePod] == nil:
		s.a.mounts.Forget(s.pod.UID)
		s.files.outdated, s.files.ready = false, false
	}
}

// downwardChanged reports whether two versions of a pod have different files of the downward API.
func downwardChanged(old, pod *v1.Pod) bool {
	if old == pod || !downward(pod) {
		return false
	}
	if !maps.Equal(old.Labels, pod.Labels) || !maps.Equal(old.Annotations, pod.Annotations) {
		return true
	}
	for _, c := range spec.Containers(pod) {
		if was := spec.Find(old, c.Name); was != nil && !apiequality.Semantic.DeepEqual(was.Resources, c.Resources) {
			return true
		}
	}
	return false
}

// downward reports whether the pod has files of the downward API.
func downward(pod *v1.Pod) bool {
	for _, v := range pod.Spec.Volumes {
		if v.DownwardAPI != nil {
			return true
		}
		if v.Projected != nil {
			for _, s := range v.Projected.Sources {
				if s.DownwardAPI != nil {
					return true
				}
			}
		}
	}
	return false
}
