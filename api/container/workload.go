package container

import (
	"cmp"
	"errors"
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
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

const (
	kindDeployment = "Deployment"
	kindDaemonSet  = "DaemonSet"
	kindJob        = "Job"
	kindPod        = "Pod"
)

// Workload is a Deployment, a DaemonSet, a Job or the pod of a `compose run`, with its pods.
type Workload struct {
	metav1.ObjectMeta
	Description
	Project, Kind string
	Template      v1.PodTemplateSpec
	View          health.Workload

	// Stopped reports that it makes no pods until it is started.
	Stopped bool
	// Finished reports that it is a Job that starts no more pods, or a pod that has ended.
	Finished bool
	// Retries reports that it is a Job that runs a failed container again.
	Retries bool
	// Pods are all that it has, the current ones first, and then by age. Current are the live pods of its present template.
	Pods, Current []*v1.Pod

	completed time.Time // when a Job has succeeded
	lineage   string    // of the IDs of replicas without a pod: see [replica.ID]
	hasSet    bool      // a Deployment has the ReplicaSet of its present template
}

// WorkloadOf reads a *Deployment, a *DaemonSet, a *Job or a *Pod. [Workload.Adopt] adds the pods.
//
// A workload without a description has a service for each container. So has one with a damaged description, which is
// returned together with an error.
func WorkloadOf(project string, object metav1.Object) (*Workload, error) {
	w := &Workload{Project: project, View: health.WorkloadOf(object)}
	switch o := object.(type) {
	case *appsv1.Deployment:
		w.Kind, w.ObjectMeta, w.Template = kindDeployment, o.ObjectMeta, o.Spec.Template
		w.Stopped = w.View.Wanted == 0
	case *appsv1.DaemonSet:
		w.Kind, w.ObjectMeta, w.Template = kindDaemonSet, o.ObjectMeta, o.Spec.Template
		_, w.Stopped = o.Spec.Template.Spec.NodeSelector[replica.StoppedSelector]
	case *batchv1.Job:
		w.readJob(o)
	case *v1.Pod:
		w.Kind, w.ObjectMeta, w.Template.Spec = kindPod, o.ObjectMeta, o.Spec
		w.View = health.Workload{Object: o, Wanted: 1, Observed: true}
		w.Pods, w.Current = []*v1.Pod{o}, []*v1.Pod{o}
		w.Finished = o.Status.Phase == v1.PodSucceeded || o.Status.Phase == v1.PodFailed
	default:
		panic(fmt.Sprintf("a %T is no workload", object))
	}
	w.lineage = cmp.Or(w.Template.Annotations[replica.LineageAnnotation], string(w.UID))
	err := w.describe()
	w.Stopped = w.Stopped && (w.Replicas > 0 || w.Kind == kindDaemonSet)
	return w, err
}

func (w *Workload) readJob(j *batchv1.Job) {
	w.Kind, w.ObjectMeta, w.Template = kindJob, j.ObjectMeta, j.Spec.Template
	w.Stopped, w.Finished = ptr.Deref(j.Spec.Suspend, false), w.View.Failure != ""
	w.Retries = ptr.Deref(j.Spec.BackoffLimit, 1) > 0
	for _, c := range j.Status.Conditions {
		if c.Status == v1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobSuccessCriteriaMet) {
			w.Finished, w.completed = true, c.LastTransitionTime.Time
		}
	}
}

func (w *Workload) describe() (err error) {
	if w.Description, err = DescriptionOf(w); err == nil && len(w.Services) <= len(w.Template.Spec.Containers) {
		return nil
	}
	w.Description = Description{Replicas: max(w.View.Wanted, 1)}
	for _, c := range w.Template.Spec.Containers {
		w.Services = append(w.Services, Member{Service: c.Name, Container: c.Name})
	}
	if errors.Is(err, ErrUndescribed) {
		return nil
	}
	return fmt.Errorf("the annotation %s of %s is damaged: remove it with `rookery annotate -n %s %[2]s %[1]s-`",
		DescriptionAnnotation, strings.ToLower(w.Kind)+"/"+w.Name, w.Namespace)
}

// Adopt finds the workload's pods among some. sets include the ReplicaSets of a Deployment. A pod that was deleted on a dead
// peer is no longer the workload's.
func (w *Workload) Adopt(pods []*v1.Pod, sets []*appsv1.ReplicaSet) {
	sets = w.identify(sets)
	for _, pod := range pods {
		own, current := w.View.Owns(pod, sets)
		if !own || podoptions.Lost(pod) {
			continue
		}
		w.Pods = append(w.Pods, pod)
		// A controller replaces a pod that has failed, as by an eviction. The last one of a Job says why the Job has failed.
		replaced := pod.Status.Phase == v1.PodFailed && !w.Finished
		if current && !replaced && pod.DeletionTimestamp == nil {
			w.Current = append(w.Current, pod)
		}
	}
	rank := func(pod *v1.Pod) int { return -min(slices.Index(w.Current, pod), 0) }
	slices.SortFunc(w.Pods, func(a, b *v1.Pod) int {
		return cmp.Or(rank(a)-rank(b), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
}

// AdoptLabelled assigns pods to the workload without checking their owners, for callers that cannot list ReplicaSets. The
// caller selects the pods by their service label, so they may include those of a deleted workload with the same name.
// Unlike [Workload.Adopt], it does not set [Workload.Current].
func (w *Workload) AdoptLabelled(pods []*v1.Pod, sets []*appsv1.ReplicaSet) {
	w.identify(sets)
	w.Pods = slices.DeleteFunc(slices.Clone(pods), podoptions.Lost)
}

// identify takes the lineage from the ReplicaSet of the present template, and returns the workload's own sets.
func (w *Workload) identify(sets []*appsv1.ReplicaSet) (own []*appsv1.ReplicaSet) {
	for _, set := range sets {
		if !metav1.IsControlledBy(set, w) {
			continue
		}
		if own = append(own, set); equality.Semantic.DeepEqual(health.TemplateOf(set), w.Template) {
			w.lineage, w.hasSet = string(set.UID), true
		}
	}
	return own
}

// Runs reports whether a service is one of the workload's.
func (w *Workload) Runs(service string) bool {
	return slices.ContainsFunc(w.Services, func(s Member) bool { return s.Service == service })
}

// FirstName is the name of the workload's first container.
func (w *Workload) FirstName() string { return w.Services[0].Name(w.Project, 1) }

// Containers returns those of all replicas, also of the replicas that have no pod, by service.
func (w *Workload) Containers() (all []Container) {
	replicas := w.replicas()
	for _, s := range w.Services {
		for _, r := range replicas {
			all = append(all, w.container(s, r))
		}
	}
	return all
}

// CurrentContainers returns the containers of [Workload.Current].
func (w *Workload) CurrentContainers() []Container {
	return slices.DeleteFunc(w.Containers(), func(c Container) bool { return !slices.Contains(w.Current, c.Pod) })
}

// replicas returns those that have a pod, and then the missing ones, which get the lowest free numbers.
func (w *Workload) replicas() []replica.Replica {
	all, taken := replica.Of(w.Pods), map[int]bool{}
	for _, r := range all {
		taken[r.Number] = true
	}
	wanted := int(w.View.Wanted)
	if w.Stopped {
		wanted = max(int(w.Replicas), 1)
	}
	for number := 1; len(taken) < min(wanted, max(maxContainers/max(len(w.Services), 1), 1)); number++ {
		if !taken[number] {
			taken[number], all = true, append(all, replica.Replica{Number: number})
		}
	}
	return all
}

func (w *Workload) container(s Member, r replica.Replica) Container {
	var c Container
	if r.Pod != nil {
		c = Of(r.Pod, s.Container)
		c.ID, c.Name = r.ID(s.Container), r.Name(s.Container, s.Name(w.Project, r.Number))
	} else {
		c = w.withoutPod(s, r.Number)
	}
	c.Workload, c.Service, c.ConfigHash = w, s.Service, s.ConfigHash
	c.Number, c.Outgoing, c.OneOff = r.Number, r.Outgoing, w.Labels[OneOffLabel] != ""
	return c
}

// withoutPod returns the container of a replica that has no pod.
func (w *Workload) withoutPod(s Member, number int) Container {
	c := ofTemplate(&w.Template, s.Container)
	c.Name, c.Namespace, c.Created = s.Name(w.Project, number), w.Namespace, w.CreationTimestamp.Time
	c.ID = replica.ID(w.Namespace, w.lineage+replica.Renewal(w, number), number, s.Container)
	c.Provisional = w.Kind == kindDaemonSet || w.Kind == kindDeployment && !w.hasSet
	if c.Final = w.Stopped || w.Finished; !c.Final {
		return c
	}
	if w.Finished || w.Annotations[keptlayers.Annotation] != "" {
		c.State, c.Since = Exited, w.completed
	}
	gone := slices.DeleteFunc(keptlayers.Pods(w.Annotations), func(kept keptlayers.Pod) bool {
		return slices.ContainsFunc(w.Pods, func(pod *v1.Pod) bool { return pod.UID == kept.UID })
	})
	if i := number - 1 - len(w.Pods); i >= 0 && i < len(gone) {
		c.Kept = gone[i]
	}
	return c
}
