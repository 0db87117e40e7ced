package deploy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/containernames"
)

const (
	// servicesAnnotation of a workload has its [description].
	servicesAnnotation = containernames.Annotation
	// oneOffLabel is on the pod of a `run`.
	oneOffLabel = "compose.rookery.io/one-off"
	// restartedAnnotation of a template is that of `rollout restart`.
	restartedAnnotation = "kubectl.kubernetes.io/restartedAt"
)

// description is what the verbs that have no Compose file need to know of a workload.
type description struct {
	Services []member `json:"services"`
	// Replicas is what `start` scales to.
	Replicas int32 `json:"replicas"`
	// Hash is that of a Job's spec as it was planned. The spec cannot be changed, so no dry run can compare it.
	Hash string `json:"hash,omitempty"`
}

// member is a service in a workload.
type member struct {
	Service       string                `json:"service"`
	Container     string                `json:"container"`
	ContainerName string                `json:"containerName,omitempty"`
	DependsOn     map[string]dependency `json:"dependsOn,omitempty"`
	// ConfigHash is the [ConfigHash] of the service; "" if an earlier version has brought it up.
	ConfigHash string `json:"configHash,omitempty"`
}

type dependency struct {
	Condition string `json:"condition"`
	Optional  bool   `json:"optional,omitempty"`
	Restart   bool   `json:"restart,omitempty"`
}

// workload is a Deployment, a DaemonSet, a Job, or the pod of a `run`, with the pods that it has.
type workload struct {
	metav1.ObjectMeta
	description
	project, kind string
	template      v1.PodTemplateSpec
	view          health.Workload
	// lineage is what the IDs of the replicas come from that have no pod: see [replica.ID].
	lineage string
	// stopped: it makes no pods. See [stopSwitch].
	stopped bool
	// finished: it is a Job that starts no more pods. retries: it is one that runs a failed container again.
	finished, retries bool
	// completed is when a Job has succeeded.
	completed time.Time
	// pods are all that it has, the oldest first and those that terminate last. current are those of its template.
	pods, current []*v1.Pod
}

func (w *workload) key() key { return key{w.kind, w.Name} }

func (w *workload) runs(service string) bool {
	return slices.ContainsFunc(w.Services, func(m member) bool { return m.Service == service })
}

func (w *workload) runsAny(services []string) bool { return slices.ContainsFunc(services, w.runs) }

// dependsOn tells whether one of w's services waits for one of another workload's.
func (w *workload) dependsOn(other *workload) bool {
	for _, m := range w.Services {
		for service := range m.DependsOn {
			if other.key() != w.key() && other.runs(service) {
				return true
			}
		}
	}
	return false
}

func (w *workload) serviceNames() (names []string) {
	for _, m := range w.Services {
		names = append(names, m.Service)
	}
	return names
}

// readWorkload reads one that is live or planned, without its pods.
func readWorkload(project string, o *object) (*workload, error) {
	w := &workload{project: project, kind: o.GetKind()}
	var err error
	switch w.kind {
	case kindDeployment:
		err = readAs(o, w.readDeployment)
	case kindDaemonSet:
		err = readAs(o, w.readDaemonSet)
	case kindJob:
		err = readAs(o, w.readJob)
	default:
		err = readAs(o, w.readPod)
	}
	if err != nil {
		return nil, err
	}
	w.lineage = cmp.Or(w.template.Annotations[replica.LineageAnnotation], string(w.UID))
	text, described := w.Annotations[servicesAnnotation]
	if !described { // somebody has removed it, or written the workload by hand
		w.Replicas = max(w.view.Wanted, 1)
		for _, c := range w.template.Spec.Containers {
			w.Services = append(w.Services, member{Service: c.Name, Container: c.Name})
		}
	} else if err := json.Unmarshal([]byte(text), &w.description); err != nil || len(w.Services) == 0 {
		return nil, fmt.Errorf("the annotation %s of %s is damaged: remove it with `rookery annotate -n %s %[2]s %[1]s-`",
			servicesAnnotation, keyOf(o), o.GetNamespace())
	}
	w.stopped = w.stopped && (w.Replicas > 0 || w.kind == kindDaemonSet)
	return w, nil
}

func readAs[T any](o *object, read func(*T)) error {
	t, err := typed[T](o)
	if err == nil {
		read(t)
	}
	return err
}

func (w *workload) readDeployment(d *appsv1.Deployment) {
	w.ObjectMeta, w.template, w.view = d.ObjectMeta, d.Spec.Template, health.WorkloadOf(d)
	w.stopped = w.view.Wanted == 0
}

func (w *workload) readDaemonSet(d *appsv1.DaemonSet) {
	w.ObjectMeta, w.template, w.view = d.ObjectMeta, d.Spec.Template, health.WorkloadOf(d)
	_, w.stopped = d.Spec.Template.Spec.NodeSelector[replica.StoppedSelector]
}

func (w *workload) readJob(j *batchv1.Job) {
	w.ObjectMeta, w.template, w.view = j.ObjectMeta, j.Spec.Template, health.WorkloadOf(j)
	w.stopped, w.finished = ptr.Deref(j.Spec.Suspend, false), w.view.Failure != ""
	w.retries = ptr.Deref(j.Spec.BackoffLimit, 1) > 0
	for _, c := range j.Status.Conditions {
		if c.Status == v1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobSuccessCriteriaMet) {
			w.finished, w.completed = true, c.LastTransitionTime.Time
		}
	}
}

func (w *workload) readPod(pod *v1.Pod) {
	w.ObjectMeta, w.template.Spec, w.view = pod.ObjectMeta, pod.Spec, health.Workload{Object: pod, Wanted: 1, Observed: true}
	w.pods, w.current, w.finished = []*v1.Pod{pod}, []*v1.Pod{pod}, hasEnded(pod)
}

// adopt finds the workload's pods among all.
func (w *workload) adopt(pods []*v1.Pod, sets []*appsv1.ReplicaSet) {
	for _, set := range sets {
		if metav1.IsControlledBy(set, w) && equality.Semantic.DeepEqual(health.TemplateOf(set), w.template) {
			w.lineage = string(set.UID)
		}
	}
	for _, pod := range pods {
		mine, current := w.view.Owns(pod, sets)
		if mine {
			w.pods = append(w.pods, pod)
		}
		// A controller replaces a pod that has failed, as by an eviction. The last one of a Job says why that has failed.
		replaced := pod.Status.Phase == v1.PodFailed && !w.finished
		if current && !replaced && pod.DeletionTimestamp == nil {
			w.current = append(w.current, pod)
		}
	}
	rank := func(pod *v1.Pod) int { return -min(slices.Index(w.current, pod), 0) }
	slices.SortFunc(w.pods, func(a, b *v1.Pod) int {
		return cmp.Or(rank(a)-rank(b), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
}

func hasEnded(pod *v1.Pod) bool {
	return pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed
}
