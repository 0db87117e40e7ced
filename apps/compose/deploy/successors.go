package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
)

// succession checks that the services which an `up` stops can start again. The controllers would hold such an update
// too, but only after ports have changed, migrations have run and orphans have gone.
type succession struct {
	*upgrade
	// site is without the pods that the `up` stops. It has no nodes for a user who may not list them.
	site successor.Site
	// diskFault says why no container could start on a peer's disks now, or returns "".
	diskFault func(ctx context.Context, peer string) (string, error)
}

// refuseImpossible refuses an `up` that replaces a running service by one that cannot start, or waits for such a one.
// Images have been pulled by then.
func (u *upgrade) refuseImpossible(ctx context.Context) error {
	s := succession{upgrade: u, diskFault: u.survey.DiskFault}
	needed := s.needed()
	if len(needed) == 0 {
		return nil
	}
	if err := s.readSite(ctx); err != nil && !apierrors.IsForbidden(err) {
		return fmt.Errorf("check that the new containers can start: %w", err)
	}
	var found []compose.Finding
	for _, c := range needed {
		why, err := s.obstacle(ctx, c)
		if err != nil {
			return fmt.Errorf("check that %s can start: %w", c.path(), err)
		}
		if why != "" {
			found = append(found, refusal(c.path(), "its new container could not start: %s", why))
		}
	}
	return refused(found)
}

// starts tells whether a change gives a workload other pods, or would if its update were not held.
func (c *change) starts() bool {
	return c.planned != nil && (c.newPods || c.running != nil && c.running.View.Held().Reason != "")
}

// needed returns the changes that replace a ready service, also under another name, and those with new pods on which
// these depend.
func (s succession) needed() []*change {
	var all, replacing []*workload
	for _, c := range filter(s.changes, func(c *change) bool { return c.planned != nil }) {
		all = append(all, c.planned)
		served := func(w *workload) bool {
			renamed := c.running == nil && slices.Contains(s.leaving, w) && isOrphan(w, s.model) // for all that one can tell
			return w.Kind != kindJob && (renamed || w.runsAny(c.planned.serviceNames())) && slices.ContainsFunc(w.Pods, health.Ready)
		}
		if c.starts() && c.planned.Annotations[health.UpdateCheckAnnotation] != "off" && slices.ContainsFunc(s.before.workloads, served) {
			replacing = append(replacing, c.planned)
		}
	}
	if !s.options.NoDeps {
		replacing = withAll(replacing, all, (*workload).dependsOn)
	}
	return filter(s.changes, func(c *change) bool {
		return c.starts() && slices.Contains(replacing, c.planned) && (c.planned.View.Wanted > 0 || c.planned.Kind == kindDaemonSet)
	})
}

func (s *succession) readSite(ctx context.Context) error {
	core, cached := s.api.CoreV1(), metav1.ListOptions{ResourceVersion: "0"}
	nodes, err := core.Nodes().List(ctx, cached)
	if err != nil {
		return err
	}
	pods, err1 := core.Pods("").List(ctx, cached)
	volumes, err2 := core.PersistentVolumes().List(ctx, cached)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	s.site = successor.Site{Nodes: pointers.To(nodes.Items), Pods: pointers.To(pods.Items), Volumes: pointers.To(volumes.Items)}
	for _, w := range s.leaving {
		s.site = s.site.Without(w.Pods...)
	}
	for _, c := range filter(s.changes, func(c *change) bool { return c.starts() && c.running != nil }) {
		s.site = s.site.Without(c.running.Pods...)
	}
	return nil
}

// obstacle says why the pod of a change could not start, with the cure, or returns "".
func (s *succession) obstacle(ctx context.Context, c *change) (string, error) {
	pod := c.pod()
	foreign := slices.DeleteFunc(successor.Needs(pod), func(need successor.Need) bool {
		return need.Namespace != s.Namespace || s.planned[key{need.Kind, need.Name}]
	})
	switch missing, err := successor.Missing(ctx, s.api, foreign); {
	case err != nil && !apierrors.IsForbidden(err):
		return "", err
	case missing != "":
		return fmt.Sprintf("%s. Create that in namespace %s, or correct its name", missing, s.Namespace), nil
	case len(s.site.Nodes) == 0 || c.planned.Kind == kindDaemonSet: // which tolerates more than its template says
		return "", nil
	}
	var err error
	if s.site.ByClaim, err = successor.ByClaim(ctx, s.api, pod); err != nil && !apierrors.IsForbidden(err) {
		return "", err
	}
	places, err := s.site.Places(pod)
	if err != nil {
		return fmt.Sprintf("%v. Make room, change its deploy.resources or deploy.placement, or see `rookery status`", err), nil
	}
	if why, err := s.diskObstacle(ctx, c, places); why != "" || err != nil {
		return why, err
	}
	if c.startsFirst() {
		beside := s.site
		beside.Pods = slices.Concat(beside.Pods, c.running.Pods)
		if _, err := beside.Places(pod); err != nil {
			return fmt.Sprintf("while the old one runs, %v. Make room, or set deploy.update_config.order to stop-first", err), nil
		}
	}
	if len(places) == 1 && c.planned.Kind != kindJob { // that room is certain to be taken
		s.site = s.site.With(pod, places[0])
	}
	return "", nil
}

// diskObstacle asks the peers on which the pod of a change is likely to start: the only place, or those of the old
// pods. Their Nodes show a full disk only after some seconds.
func (s *succession) diskObstacle(ctx context.Context, c *change, places []string) (string, error) {
	for _, peer := range places {
		isThere := func(pod *v1.Pod) bool { return pod.Spec.NodeName == peer }
		if len(places) > 1 && (c.running == nil || !slices.ContainsFunc(c.running.Pods, isThere)) {
			continue
		}
		if fault, err := s.diskFault(ctx, peer); err != nil {
			return "", err
		} else if fault != "" {
			return fmt.Sprintf("on %s, %s. Free space there, or see `rookery status`", peer, fault), nil
		}
	}
	return "", nil
}

// startsFirst tells whether the old pods of a change stay until a new one is ready.
func (c *change) startsFirst() bool {
	d, is := c.planned.View.Object.(*appsv1.Deployment)
	if !is || c.running == nil || c.action == replace || d.Spec.Strategy.RollingUpdate == nil {
		return false
	}
	unavailable := d.Spec.Strategy.RollingUpdate.MaxUnavailable
	return unavailable != nil && unavailable.String() == "0" && c.planned.View.Wanted >= c.running.View.Wanted
}

// pod returns a pod of the planned workload, with the defaults and the priority of its dry run if it has had one.
func (c *change) pod() *v1.Pod {
	pod := &v1.Pod{ObjectMeta: *c.planned.Template.ObjectMeta.DeepCopy(), Spec: *c.planned.Template.Spec.DeepCopy()}
	if c.admitted != nil {
		volumes := pod.Spec.Volumes // a dry run has others
		pod.Spec = *c.admitted.Spec.DeepCopy()
		pod.Spec.Volumes = volumes
	}
	pod.Namespace, pod.Name = c.want.GetNamespace(), c.planned.Name
	return pod
}
