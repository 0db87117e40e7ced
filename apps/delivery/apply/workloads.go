package apply

import (
	"cmp"
	"context"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

func selectorOf(live *object) (metav1.ListOptions, error) {
	fields, _ := field(live, "spec", "selector").(map[string]any)
	selector, err := typed[metav1.LabelSelector](fields)
	if err != nil {
		return metav1.ListOptions{}, err
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return metav1.ListOptions{}, err
	}
	return metav1.ListOptions{LabelSelector: parsed.String()}, nil
}

// podsOf returns the pods of a workload that have its present template, and its others, without those that terminate.
func (p *pass) podsOf(ctx context.Context, live *object, sets ...*appsv1.ReplicaSet) (current, others []*corev1.Pod, _ error) {
	selector, err := selectorOf(live)
	if err != nil {
		return nil, nil, err
	}
	workload, err := scheme.Scheme.New(live.GroupVersionKind())
	if err == nil {
		err = runtime.DefaultUnstructuredConverter.FromUnstructured(live.Object, workload)
	}
	if err != nil {
		return nil, nil, err
	}
	list, err := p.api.CoreV1().Pods(live.GetNamespace()).List(ctx, selector)
	if err != nil {
		return nil, nil, fmt.Errorf("list its pods: %w", err)
	}
	for _, pod := range list.Items {
		switch own, is := health.WorkloadOf(workload).Owns(&pod, sets); {
		case pod.DeletionTimestamp != nil:
		case is:
			current = append(current, &pod)
		case own:
			others = append(others, &pod)
		}
	}
	return current, others, nil
}

func isObserved(live *object) bool {
	observed, _ := field(live, "status", "observedGeneration").(int64)
	return observed >= live.GetGeneration()
}

// judgeDeployment looks only at the pods of the present template: those of a failed one may still crash.
func (p *pass) judgeDeployment(ctx context.Context, live *object) (verdict, error) {
	v := computed(live)
	if !isObserved(live) || live.GetDeletionTimestamp() != nil {
		return v, nil
	}
	d, err := typed[appsv1.Deployment](live.Object)
	if err != nil {
		return v, err
	}
	for _, c := range d.Status.Conditions {
		if v.grade == failed && c.Type == appsv1.DeploymentProgressing && c.LastUpdateTime.Time.Before(p.since) {
			v.grade = waiting
		}
	}
	if why := rollout.TakenBack(d.Status); why != "" {
		return verdict{grade: v.grade, why: why}, nil
	}
	if held := heldVerdict(live); held.why != "" {
		return verdict{grade: max(v.grade, waiting), why: held.why}, nil
	}
	if why := health.WorkloadOf(d).Refused; why != "" {
		return verdict{grade: max(v.grade, waiting), why: why}, nil
	}
	sets, err := p.replicaSets(ctx, live)
	if err != nil {
		return v, err
	}
	pods, _, err := p.podsOf(ctx, live, sets...)
	if way, unreadable := rollout.ParseWay(d.Annotations); unreadable == nil && v.grade == waiting {
		if next := rollout.UnderWay(d, sets, way); next != nil && rollout.MarkOf(next).Since != nil {
			v = verdict{grade: progressing, why: rollout.Describe(rollout.MarkOf(next), way)}
		}
	}
	// The pods of a Compose service that has done its work stay, and are not ready.
	if n := ptr.Deref(d.Spec.Replicas, 1); n > 0 && d.Status.Replicas == n && countDone(pods) == int(n) {
		v = verdict{}
	}
	return p.withPods(v, pods), err
}

// heldVerdict is about a workload whose update is held, and zero for any other.
func heldVerdict(live *object) verdict {
	if c := condition(live, health.UpdateHeld); c != nil {
		return verdict{grade: waiting, why: "its update is held: " + text(c, "message")}
	}
	return verdict{}
}

func countDone(pods []*corev1.Pod) int { return len(filter(pods, podoptions.Done)) }

func (p *pass) replicaSets(ctx context.Context, live *object) (sets []*appsv1.ReplicaSet, _ error) {
	selector, err := selectorOf(live)
	if err != nil {
		return nil, err
	}
	list, err := p.api.AppsV1().ReplicaSets(live.GetNamespace()).List(ctx, selector)
	if err != nil {
		return nil, fmt.Errorf("list its ReplicaSets: %w", err)
	}
	for _, set := range list.Items {
		if metav1.IsControlledBy(&set, live) {
			sets = append(sets, &set)
		}
	}
	return sets, nil
}

// judgeSet is for a StatefulSet or a DaemonSet.
func (p *pass) judgeSet(ctx context.Context, live *object) (verdict, error) {
	v := computed(live)
	if !isObserved(live) {
		return v, nil
	}
	if held := heldVerdict(live); held.why != "" {
		return held, nil
	}
	if update := p.source.Status.Update; update != nil && update.Phase == delivery.Recovering {
		if err := p.unblock(ctx, live); err != nil {
			return v, err
		}
	}
	pods, _, err := p.podsOf(ctx, live)
	if n := countDone(pods); n > 0 && field(live, "status", "desiredNumberScheduled") == int64(n) {
		v = verdict{}
	}
	return p.withPods(v, pods), err
}

// judgeJob waits for completion. The Job's own backoffLimit says how often its pods may fail.
func (p *pass) judgeJob(ctx context.Context, live *object) (verdict, error) {
	if c := condition(live, "Failed"); c != nil {
		return verdict{grade: failed, why: fmt.Sprintf("has failed (%s): see `rookery -n %s logs job/%s`",
			cmp.Or(text(c, "message"), text(c, "reason")), live.GetNamespace(), live.GetName())}, nil
	}
	if condition(live, "Complete") != nil || field(live, "spec", "suspend") == true {
		return verdict{}, nil
	}
	pods, _, err := p.podsOf(ctx, live)
	v := p.withPods(verdict{grade: waiting, why: "has not completed"}, pods)
	v.grade = waiting
	return v, err
}

// withPods adds to a workload's verdict what its pods say, which is more exact.
func (p *pass) withPods(v verdict, pods []*corev1.Pod) verdict {
	if worst, pod := p.patience().OfPods(pods); worst.Grade > health.Starting {
		if of := verdictOn(pod, worst); of.grade >= v.grade {
			of.why = "pod " + pod.Name + ": " + of.why
			return of
		}
	}
	return v
}

func (p *pass) patience() health.Patience { return health.Patience{Since: p.since, Now: time.Now()} }

func (p *pass) judgePod(pod *corev1.Pod) verdict { return verdictOn(pod, p.patience().OfPod(pod)) }

// verdictOn is what a pod's health means for a Source.
func verdictOn(pod *corev1.Pod, v health.Verdict) verdict {
	if v.Crashed {
		v.Why += ": see `rookery crashes -n " + pod.Namespace + "`" // it outlasts the pod
	}
	switch {
	case v.Grade == health.Healthy:
		return verdict{}
	case v.Grade == health.Failed:
		return verdict{grade: failed, why: v.Why, crashed: v.Crashed}
	case checkpoint.Gated(pod):
		return verdict{grade: waiting, why: "waits for the snapshot or the restore of its volumes"}
	}
	return verdict{grade: waiting, why: v.Why, crashed: v.Crashed}
}
