package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/podoptions"
	"github.com/rundigitalplatform/rookery/rollout"
)

const (
	// crashLoop is the number of restarts from which a container that is down again has failed.
	crashLoop = 3
	// settling is how long a restarted container has to run: without a probe it is ready between two crashes.
	settling = 10 * time.Second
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

// podsOf returns the pods of a workload that this owner controls, without those that terminate.
func (p *pass) podsOf(ctx context.Context, live *object, owner metav1.Object) ([]corev1.Pod, error) {
	selector, err := selectorOf(live)
	if err != nil {
		return nil, err
	}
	list, err := p.api.CoreV1().Pods(live.GetNamespace()).List(ctx, selector)
	if err != nil {
		return nil, fmt.Errorf("list its pods: %w", err)
	}
	return filter(list.Items, func(pod corev1.Pod) bool {
		return metav1.IsControlledBy(&pod, owner) && pod.DeletionTimestamp == nil
	}), nil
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
		return verdict{v.grade, why}, nil
	}
	if c := condition(live, string(appsv1.DeploymentReplicaFailure)); c != nil {
		return verdict{max(v.grade, waiting), text(c, "message")}, nil
	}
	sets, current, err := p.replicaSets(ctx, live, d)
	if current == nil {
		return v, err
	}
	pods, err := p.podsOf(ctx, live, current)
	if way, unreadable := rollout.ParseWay(d.Annotations); unreadable == nil && v.grade == waiting {
		if next := rollout.UnderWay(d, sets, way); next != nil && rollout.MarkOf(next).Since != nil {
			v = verdict{progressing, rollout.Describe(rollout.MarkOf(next), way)}
		}
	}
	// The pods of a Compose service that has done its work stay, and are not ready.
	if n := ptr.Deref(d.Spec.Replicas, 1); n > 0 && d.Status.Replicas == n && countDone(pods) == int(n) {
		v = verdict{}
	}
	return p.withPods(v, pods), err
}

func countDone(pods []corev1.Pod) int {
	return len(filter(pods, func(pod corev1.Pod) bool { return podoptions.Done(&pod) }))
}

func (p *pass) replicaSets(ctx context.Context, live *object, d *appsv1.Deployment) (
	sets []*appsv1.ReplicaSet, current *appsv1.ReplicaSet, _ error) {
	selector, err := selectorOf(live)
	if err != nil {
		return nil, nil, err
	}
	list, err := p.api.AppsV1().ReplicaSets(d.Namespace).List(ctx, selector)
	if err != nil {
		return nil, nil, fmt.Errorf("list its ReplicaSets: %w", err)
	}
	for _, set := range list.Items {
		if !metav1.IsControlledBy(&set, d) {
			continue
		}
		template := set.Spec.Template.DeepCopy()
		delete(template.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
		if sets = append(sets, &set); equality.Semantic.DeepEqual(*template, d.Spec.Template) {
			current = &set
		}
	}
	return sets, current, nil
}

// judgeSet is for a StatefulSet or a DaemonSet.
func (p *pass) judgeSet(ctx context.Context, live *object) (verdict, error) {
	v := computed(live)
	if !isObserved(live) {
		return v, nil
	}
	if update := p.source.Status.Update; update != nil && update.Phase == delivery.Recovering {
		if err := p.unblock(ctx, live); err != nil {
			return v, err
		}
	}
	pods, err := p.podsOf(ctx, live, live)
	label, current := appsv1.StatefulSetRevisionLabel, text(live, "status", "updateRevision")
	if kindOf(live) == kindDaemonSet {
		label, current = "pod-template-generation", live.GetAnnotations()[appsv1.DeprecatedTemplateGeneration]
	}
	pods = filter(pods, func(pod corev1.Pod) bool { return pod.Labels[label] == current })
	if n := countDone(pods); n > 0 && field(live, "status", "desiredNumberScheduled") == int64(n) {
		v = verdict{}
	}
	return p.withPods(v, pods), err
}

// judgeJob waits for completion. The Job's own backoffLimit says how often its pods may fail.
func (p *pass) judgeJob(ctx context.Context, live *object) (verdict, error) {
	if c := condition(live, "Failed"); c != nil {
		return verdict{failed, fmt.Sprintf("has failed (%s): see `rookery -n %s logs job/%s`",
			cmp.Or(text(c, "message"), text(c, "reason")), live.GetNamespace(), live.GetName())}, nil
	}
	if condition(live, "Complete") != nil || field(live, "spec", "suspend") == true {
		return verdict{}, nil
	}
	pods, err := p.podsOf(ctx, live, live)
	return verdict{waiting, p.withPods(verdict{waiting, "has not completed"}, pods).why}, err
}

// withPods adds to a workload's verdict what its pods say, which is more exact.
func (p *pass) withPods(v verdict, pods []corev1.Pod) verdict {
	for _, pod := range pods {
		// The controller replaces a pod that has failed, as by an eviction. Whether enough are ready is its count.
		if of := p.judgePod(&pod); pod.Status.Phase != corev1.PodFailed && of.grade != healthy && of.why != notReady {
			of.why = "pod " + pod.Name + ": " + of.why
			if of.grade >= v.grade {
				v = of
			}
		}
	}
	return v
}

const notReady = "is not ready"

func (p *pass) judgePod(pod *corev1.Pod) (v verdict) {
	switch {
	case pod.Status.Phase == corev1.PodSucceeded || podoptions.Done(pod):
		return v
	case pod.Status.Phase == corev1.PodFailed:
		return verdict{failed, strings.TrimSuffix("has failed: "+pod.Status.Message, ": ")}
	case slices.Contains(pod.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: checkpoint.Gate}):
		return verdict{waiting, "waits for the snapshot or the restore of its volumes"}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		v = worst(v, p.judgeContainer(pod, c))
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			why, _, _ := strings.Cut(c.Message, " preemption:")
			v = worst(v, verdict{waiting, "is not scheduled: " + why})
		}
	}
	if !isReady(pod) {
		v = worst(v, verdict{waiting, notReady})
	}
	return v
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func (p *pass) judgeContainer(pod *corev1.Pod, c corev1.ContainerStatus) verdict {
	end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	stays := podoptions.StateOf(pod, c.Name).Stays
	isInit := slices.ContainsFunc(pod.Spec.InitContainers, func(init corev1.Container) bool { return init.Name == c.Name })
	switch {
	case end == nil && c.State.Waiting != nil && c.State.Waiting.Message != "":
		return verdict{waiting, fmt.Sprintf("container %s: %s", c.Name, c.State.Waiting.Message)}
	case end == nil, c.State.Terminated != nil && end.ExitCode == 0 && (stays || isInit):
		return verdict{}
	case c.State.Running != nil && time.Since(c.State.Running.StartedAt.Time) > settling:
		return verdict{}
	}
	v := verdict{waiting, fmt.Sprintf("container %s exits with code %d: see `rookery crashes -n %s`", // it outlasts the pod
		c.Name, end.ExitCode, pod.Namespace)}
	if c.State.Running == nil && (stays || c.RestartCount >= crashLoop) && !end.FinishedAt.Time.Before(p.since) {
		v.grade = failed
	}
	return v
}
