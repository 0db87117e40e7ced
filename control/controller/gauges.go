package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	coreinformers "k8s.io/client-go/informers/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/scale"
	"k8s.io/kubernetes/pkg/controller/podautoscaler/metrics"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// gauges have Kubernetes' autoscaler see a Deployment by [rollout.Gauge]: the selector of its scale is narrowed to one version,
// and where that counts as more pods than it has, pods and their metrics are listed more than once.
type gauges struct {
	updates
	pods corelisters.PodLister
}

// gauge is nil also of a Deployment that is not known here.
func (g gauges) gauge(namespace, deployment string) (set *appsv1.ReplicaSet, pods int32) {
	d, err := g.deployments.Deployments(namespace).Get(deployment)
	if err != nil || !hasUpdate(d) {
		return nil, 0
	}
	sets, err := g.of(d)
	if err != nil {
		return nil, 0 // the API has refused such a selector
	}
	return rollout.Gauge(d, sets)
}

// copyMark is between the name of a pod and the number of its copy. No pod has it in its name.
const copyMark = "#"

// copies are the pods that are listed in addition to those that a narrowed selector selects.
func (g gauges) copies(namespace string, selector labels.Selector) (copies []*corev1.Pod) {
	hash, narrowed := selector.RequiresExactMatch(appsv1.DefaultDeploymentUniqueLabelKey)
	if !narrowed {
		return nil
	}
	pods, err := g.pods.Pods(namespace).List(selector)
	pods = slices.DeleteFunc(pods, func(pod *corev1.Pod) bool {
		return pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodFailed
	})
	if err != nil || len(pods) == 0 {
		return nil
	}
	set, count := g.gauge(namespace, g.deploymentOf(pods[0]))
	if set == nil || set.Labels[appsv1.DefaultDeploymentUniqueLabelKey] != hash {
		return nil
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for i := range int(count - *set.Spec.Replicas) {
		pod := *pods[i%len(pods)]
		pod.Name = fmt.Sprint(pod.Name, copyMark, i)
		copies = append(copies, &pod)
	}
	return copies
}

// deploymentOf is the name of what owns a pod's ReplicaSet; "": nothing does.
func (g gauges) deploymentOf(pod *corev1.Pod) string {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return ""
	}
	set, err := g.sets.ReplicaSets(pod.Namespace).Get(owner.Name)
	if err != nil || metav1.GetControllerOfNoCopy(set) == nil {
		return ""
	}
	return metav1.GetControllerOfNoCopy(set).Name
}

// measure gives the copies the metrics of their pods.
func (g gauges) measure(all metrics.PodMetricsInfo, namespace string, selector labels.Selector) metrics.PodMetricsInfo {
	for _, pod := range g.copies(namespace, selector) {
		original, _, _ := strings.Cut(pod.Name, copyMark)
		if metric, ok := all[original]; ok {
			all[pod.Name] = metric
		}
	}
	return all
}

type gaugedScales struct {
	scale.ScalesGetter
	gauges
}

func (s gaugedScales) Scales(namespace string) scale.ScaleInterface {
	return gaugedScale{s.ScalesGetter.Scales(namespace), s.gauges}
}

type gaugedScale struct {
	scale.ScaleInterface
	gauges
}

func (s gaugedScale) Get(ctx context.Context, kind schema.GroupResource, name string, o metav1.GetOptions) (*autoscalingv1.Scale, error) {
	got, err := s.ScaleInterface.Get(ctx, kind, name, o)
	if err != nil || kind != appsv1.Resource("deployments") {
		return got, err
	}
	if set, _ := s.gauge(got.Namespace, name); set != nil {
		// status.replicas is what the autoscaler asks for when an average of all pods is on target.
		got.Status.Selector, got.Status.Replicas = metav1.FormatLabelSelector(set.Spec.Selector), got.Spec.Replicas
	}
	return got, nil
}

type gaugedMetrics struct {
	metrics.MetricsClient
	gauges
}

func (m gaugedMetrics) GetResourceMetric(
	ctx context.Context, resource corev1.ResourceName, namespace string, selector labels.Selector, container string,
) (metrics.PodMetricsInfo, time.Time, error) {
	all, at, err := m.MetricsClient.GetResourceMetric(ctx, resource, namespace, selector, container)
	return m.measure(all, namespace, selector), at, err
}

func (m gaugedMetrics) GetRawMetric(name, namespace string, selector, of labels.Selector) (metrics.PodMetricsInfo, time.Time, error) {
	all, at, err := m.MetricsClient.GetRawMetric(name, namespace, selector, of)
	return m.measure(all, namespace, selector), at, err
}

type gaugedPods struct {
	coreinformers.PodInformer
	gauges
}

func (p gaugedPods) Lister() corelisters.PodLister { return gaugedLister{p.pods, p.gauges} }

type gaugedLister struct {
	corelisters.PodLister
	gauges
}

func (l gaugedLister) Pods(namespace string) corelisters.PodNamespaceLister {
	return gaugedNamespace{l.PodLister.Pods(namespace), l.gauges, namespace}
}

type gaugedNamespace struct {
	corelisters.PodNamespaceLister
	gauges
	namespace string
}

func (l gaugedNamespace) List(selector labels.Selector) ([]*corev1.Pod, error) {
	pods, err := l.PodNamespaceLister.List(selector)
	return append(pods, l.copies(l.namespace, selector)...), err
}
