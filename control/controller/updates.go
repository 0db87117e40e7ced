package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

func deploymentsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Apps().V1().Deployments().Informer()
}

func replicaSetsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Apps().V1().ReplicaSets().Informer()
}

// hasUpdate tells whether a Deployment is updated in a way of ours, or a ReplicaSet has a part in that.
func hasUpdate(obj any) bool {
	o, ok := obj.(metav1.Object)
	if !ok {
		return false
	}
	has := o.GetAnnotations()
	return has[rollout.UpdateAnnotation] != "" || has[rollout.UndoAnnotation] != "" || has[rollout.MarkAnnotation] != ""
}

// updater does what [rollout.Plan] says.
type updater struct {
	*env
	updates
	data     *checkpointAccess
	pods     corelisters.PodLister
	services corelisters.ServiceLister
	slices   discoverylisters.EndpointSliceLister
	events   record.EventRecorder
	told     map[string]string // by Deployment: why it is not updated as it says
	timer    *time.Timer       // wakes at the next time that Plan has named

	ctx     context.Context            // of the look that is under way
	answers map[string]rollout.Answers // nil: they have to be asked for
	asked   time.Time                  // when they were
}

// answersAge is how old answers may be: less than the time after which rollout wants to look at them again. Each change of a
// pod is a reason to look at the Deployments, and none to ask all peers and wait for the slowest.
const answersAge = time.Second

func runUpdates(ctx context.Context, e *env) error {
	deployments, sets, pods, claims := e.Apps().V1().Deployments(), e.Apps().V1().ReplicaSets(), e.Core().V1().Pods(), e.Core().V1().PersistentVolumeClaims()
	services, slices := e.Core().V1().Services(), e.Discovery().V1().EndpointSlices()
	w := newWaker()
	if err := errors.Join(w.on(deployments.Informer()), w.on(sets.Informer()), w.on(pods.Informer()), w.on(slices.Informer())); err != nil {
		return err
	}
	if err := e.synced(ctx, deployments.Informer(), sets.Informer(), pods.Informer(), claims.Informer(), services.Informer(), slices.Informer()); err != nil {
		return err
	}
	events, stopEvents := newRecorder(e.client, "rollout")
	defer stopEvents()
	u := &updater{
		env: e, updates: newUpdates(e), pods: pods.Lister(), services: services.Lister(), slices: slices.Lister(), told: map[string]string{},
		events: events,
		timer:  time.AfterFunc(time.Hour, w.wake), data: newCheckpointAccess(e),
	}
	defer u.timer.Stop()
	e.loop(ctx, w, nil, rareTick, u.reconcile)
	return nil
}

func (u *updater) reconcile(ctx context.Context) error {
	all, err := u.deployments.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list deployments: %w", err)
	}
	marked, err := u.marked()
	if err != nil {
		return err
	}
	now, next := time.Now(), time.Time{}
	if u.ctx = ctx; now.Sub(u.asked) > answersAge {
		u.answers = nil
	}
	var errs []error
	for _, d := range all {
		if d.DeletionTimestamp != nil || !hasUpdate(d) && !marked[string(d.UID)] {
			continue
		}
		at, err := u.update(ctx, d, now)
		if err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("update deployment %s/%s: %w", d.Namespace, d.Name, err))
		}
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	if !next.IsZero() {
		u.timer.Reset(max(0, next.Sub(now)))
	}
	return errors.Join(errs...)
}

// marked are the UIDs of the Deployments that own ReplicaSets with an annotation of ours.
func (u *updater) marked() (map[string]bool, error) {
	sets, err := u.sets.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list replica sets: %w", err)
	}
	all := map[string]bool{}
	for _, set := range sets {
		if owner := metav1.GetControllerOf(set); owner != nil && hasUpdate(set) {
			all[string(owner.UID)] = true
		}
	}
	return all, nil
}

func (u *updater) update(ctx context.Context, d *appsv1.Deployment, now time.Time) (next time.Time, err error) {
	key := d.Namespace + "/" + d.Name
	way, wrong := u.way(d)
	if wrong == nil {
		delete(u.told, key)
	} else if u.told[key] != wrong.Error() {
		u.told[key] = wrong.Error()
		u.events.Eventf(d, corev1.EventTypeWarning, "UpdateNotPossible", "Using the strategy %s instead: %v",
			d.Spec.Strategy.Type, wrong)
	}
	sets, err := u.of(d)
	if err != nil {
		return next, err
	}
	w, _ := templated(d)
	todo := rollout.Plan(rollout.Facts{
		Deployment: d, Sets: sets, Way: way, Now: now, Pods: u.podsOf, Listed: u.listed, Answers: u.answersOf,
		Deferred: func() bool { return u.data.decides(ctx, w) },
	})
	for _, c := range todo.Sets {
		set, changed := c.Apply(d)
		if !changed {
			continue
		}
		if err := u.data.armForSet(ctx, d, c.Set, set); err != nil {
			return next, err
		}
		if _, err := u.client.AppsV1().ReplicaSets(set.Namespace).Update(ctx, set, metav1.UpdateOptions{}); err != nil {
			return next, fmt.Errorf("write replica set %s: %w", set.Name, err)
		}
	}
	for _, e := range todo.Events { // what they tell is written
		kind := corev1.EventTypeNormal
		if e.Warning {
			kind = corev1.EventTypeWarning
		}
		u.events.Event(d, kind, e.Reason, e.Message)
		u.logger.Info("deployment is updated", "deployment", key, "reason", e.Reason, "message", e.Message)
	}
	return todo.Next, nil
}

// answersOf asks all peers, but for what they have just said.
func (u *updater) answersOf(set *appsv1.ReplicaSet) rollout.Answers {
	if u.answers == nil {
		u.answers, u.asked = map[string]rollout.Answers{}, time.Now()
		if u.cfg.Answers != nil {
			u.answers = u.cfg.Answers(u.ctx)
		}
	}
	return u.answers[set.Namespace+"/"+set.Name]
}

func (u *updater) podsOf(set *appsv1.ReplicaSet) []*corev1.Pod {
	selector, err := metav1.LabelSelectorAsSelector(set.Spec.Selector)
	if err != nil {
		return nil // the API has refused such a one
	}
	pods, err := u.pods.Pods(set.Namespace).List(selector)
	if err != nil {
		return nil // which the store of an informer never has
	}
	return pods
}

// listed is how many of a ReplicaSet's pods every Service that selects them has as ready endpoints: these come a moment after
// the pods are.
func (u *updater) listed(set *appsv1.ReplicaSet) int32 {
	services, err := u.services.Services(set.Namespace).List(labels.Everything())
	if err != nil {
		return 0 // which the store of an informer never has
	}
	own := map[string]bool{}
	for _, pod := range u.podsOf(set) {
		own[pod.Name] = true
	}
	least := len(own)
	for _, svc := range services {
		if svc.Spec.Type == corev1.ServiceTypeExternalName || len(svc.Spec.Selector) == 0 || !labels.SelectorFromSet(svc.Spec.Selector).Matches(labels.Set(set.Spec.Template.Labels)) {
			continue
		}
		slices, err := u.slices.EndpointSlices(svc.Namespace).List(labels.SelectorFromSet(labels.Set{discoveryv1.LabelServiceName: svc.Name}))
		if err != nil {
			return 0
		}
		ready := map[string]bool{} // a pod is in a slice for each IP family
		for _, slice := range slices {
			for _, e := range slice.Endpoints {
				if e.TargetRef != nil && own[e.TargetRef.Name] && ptr.Deref(e.Conditions.Ready, true) {
					ready[e.TargetRef.Name] = true
				}
			}
		}
		least = min(least, len(ready))
	}
	return int32(least)
}
