package controller

import (
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

const (
	// appliedTogether is how much later than its dependent a workload may be created, by tools that apply in any order.
	appliedTogether = 30 * time.Second
	// resumeWait is how long a pod that takes over waits at most. A dependency may be tied to the machine that was lost.
	resumeWait = time.Minute
	// settling is how long a container without any check has to run to count as healthy. The API drops a second of it.
	settling = 2 * time.Second
	// stopped is why a dependency is dismissed that a user has stopped.
	stopped = "it is stopped"
)

// dependencies are the objects of one namespace by which it is decided whether a gated pod may start.
type dependencies struct {
	pods        []*corev1.Pod
	deployments []*appsv1.Deployment
	sets        []*appsv1.ReplicaSet
	daemonSets  []*appsv1.DaemonSet
	jobs        []*batchv1.Job
	members     map[string]Member
	now         time.Time
}

// standing is how far a dependency is.
type standing uint8

const (
	pending standing = iota
	missing          // it has no pod but on lost peers, or on none that fits
	reached
	faulted   // it will not get there by itself
	dismissed // it is stopped or removed. As after a reboot under Docker, nobody waits for it
)

// decision is what becomes of a gated pod.
type decision struct {
	waits   string   // for what; empty: the gate is lifted
	without []string // the dependencies without which it starts, each with the reason
	jobs    []*batchv1.Job
}

// decide looks at what the containers of a gated pod depend on in other workloads.
func (s dependencies) decide(pod *corev1.Pod) decision {
	waited := s.now.Sub(pod.CreationTimestamp.Time).Abs()
	return s.decideWith(pod, patience{resumes: takesOver(pod), waited: waited})
}

// decideWith is decide for a given patience. A pod that has run before is not kept down by a dependency that has failed
// since, or does not come back.
func (s dependencies) decideWith(pod *corev1.Pod, p patience) (out decision) {
	options, err := podoptions.Of(pod.Annotations)
	if err != nil {
		return decision{without: []string{err.Error()}} // the pod's peer refuses it, and says so in its status
	}
	if waits := s.waitsForReplica(pod, p); waits != "" {
		return decision{waits: waits}
	}
	var all []podoptions.Dependency
	for _, c := range pod.Spec.Containers {
		all = append(all, options.Container(c.Name).DependsOn...)
	}
	ownKind, ownName := workloads.Of(pod)
	for i := 0; i < len(all); i++ {
		d := all[i]
		if d.Kind == "" {
			continue
		}
		is, why := s.standingOf(d, pod, p.resumes)
		annotations, ended := s.ended(d)
		switch {
		case is == dismissed && !p.resumes && s.interrupted(d, p.waited):
			return decision{waits: d.Waiting() + ": it was stopped"}
		case is == dismissed, is == faulted && (d.Optional || p.resumes && (ended || !p.booted)):
			out.without = append(out.without, fmt.Sprintf("%s %s: %s", d.Kind, d.Name, why))
		case is != reached && p.resumes && p.waited > p.limit(is):
			out.without = append(out.without, fmt.Sprintf("%s %s: it is not back after %v", d.Kind, d.Name, p.limit(is)))
		case is != reached && why != "":
			return decision{waits: d.Waiting() + ": " + why}
		case is != reached:
			return decision{waits: d.Waiting()}
		}
		if job := named(s.jobs, d.Name); d.Kind == "Job" && job != nil {
			out.jobs = append(out.jobs, job)
		}
		if !p.resumes {
			continue
		}
		for _, next := range behind(d, annotations) {
			if !slices.Contains(all, next) && (next.Kind != ownKind || next.Name != ownName) {
				all = append(all, next)
			}
		}
	}
	return out
}

// interrupted tells whether a Job that has to complete was suspended during a wait. Whoever stops a migration does not
// mean its application to start without it.
func (s dependencies) interrupted(d podoptions.Dependency, waited time.Duration) bool {
	job := named(s.jobs, d.Name)
	if d.Kind != "Job" || d.Condition != podoptions.WhenCompleted || d.Optional || job == nil ||
		job.Annotations[rerun.SuspendedAnnotation] != "" {
		return false
	}
	began := s.now.Add(-waited).Truncate(time.Second) // as the API's times are
	return !slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Type == batchv1.JobSuspended && c.Status == corev1.ConditionTrue && c.LastTransitionTime.Time.Before(began)
	})
}

func takesOver(pod *corev1.Pod) bool {
	return metav1.HasAnnotation(pod.ObjectMeta, podoptions.ResumesAnnotation)
}

// standingOf says how far a dependency of a pod is, and why it is not further if there is more to say.
func (s dependencies) standingOf(d podoptions.Dependency, of *corev1.Pod, resumes bool) (standing, string) {
	deployment, daemonSet, job := named(s.deployments, d.Name), named(s.daemonSets, d.Name), named(s.jobs, d.Name)
	switch {
	case d.Kind == "Deployment" && deployment != nil:
		if ptr.Deref(deployment.Spec.Replicas, 1) == 0 {
			return dismissed, stopped
		}
		current, stalled := s.currentOf(deployment)
		return s.ofPods(d, stalled || resumes, current)
	case d.Kind == "DaemonSet" && daemonSet != nil:
		if daemonSet.Status.ObservedGeneration == daemonSet.Generation && daemonSet.Status.DesiredNumberScheduled == 0 {
			return dismissed, "it runs on no machine"
		}
		return s.ofPods(d, resumes, func(pod *corev1.Pod) bool {
			const generation = "pod-template-generation"
			return metav1.IsControlledBy(pod, daemonSet) &&
				pod.Labels[generation] == daemonSet.Annotations[appsv1.DeprecatedTemplateGeneration]
		})
	case d.Kind == "Job" && job != nil && s.outlives(of, job):
		return dismissed, "it came with an update that was undone"
	case d.Kind == "Job" && job != nil:
		return s.ofJob(d, job)
	case !d.Optional && s.now.Sub(s.declared(of)).Abs() < appliedTogether:
		return pending, fmt.Sprintf("it does not exist; waiting up to %v for it", appliedTogether)
	}
	return dismissed, "it does not exist"
}

// outlives tells whether a Job has failed with an update that was undone, and the pod is not known to be of that update.
func (s dependencies) outlives(pod *corev1.Pod, job *batchv1.Job) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return job.Annotations[rerun.SuspendedAnnotation] != "" && jobutil.IsJobFinished(job) && !jobutil.IsJobSucceeded(job) &&
		(owner == nil || owner.Kind != "ReplicaSet" || s.declared(pod).Before(rerun.Began(job)))
}

// named returns the object of that name unless it is being deleted, or nil.
func named[T metav1.Object](objects []T, name string) (none T) {
	for _, o := range objects {
		if o.GetName() == name && o.GetDeletionTimestamp() == nil {
			return o
		}
	}
	return none
}

// declared is when the pod's controller was created. A pod that replaces another in a failover has an old one.
func (s dependencies) declared(pod *corev1.Pod) time.Time {
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil && owner.Kind == "ReplicaSet" {
		if set := named(s.sets, owner.Name); set != nil {
			return set.CreationTimestamp.Time
		}
	}
	return pod.CreationTimestamp.Time
}

// currentOf tells the pods of a Deployment's current template. While its update does not get on, as when it is paused
// or was taken back, those of any version count: they are what serves.
func (s dependencies) currentOf(d *appsv1.Deployment) (_ func(*corev1.Pod) bool, stalled bool) {
	sets := slices.DeleteFunc(slices.Clone(s.sets), func(set *appsv1.ReplicaSet) bool { return !metav1.IsControlledBy(set, d) })
	current := util.FindNewReplicaSet(d, sets)
	progress := util.GetDeploymentCondition(d.Status, appsv1.DeploymentProgressing)
	stalled = d.Spec.Paused ||
		progress != nil && progress.Status == corev1.ConditionFalse && d.Status.ObservedGeneration == d.Generation
	if current != nil {
		mark := rollout.MarkOf(current)
		stalled = stalled || mark != nil && mark.Undone != ""
	}
	return func(pod *corev1.Pod) bool {
		if stalled {
			return slices.ContainsFunc(sets, func(set *appsv1.ReplicaSet) bool { return metav1.IsControlledBy(pod, set) })
		}
		return current != nil && metav1.IsControlledBy(pod, current)
	}, stalled
}

func (s dependencies) ofJob(d podoptions.Dependency, job *batchv1.Job) (standing, string) {
	own := func(pod *corev1.Pod) bool { return metav1.IsControlledBy(pod, job) && !rerun.Replaced(job, pod) }
	succeeded := int32(0)
	for _, pod := range s.pods {
		if own(pod) && pod.Status.Phase == corev1.PodSucceeded {
			succeeded++
		}
	}
	switch finished, how := jobutil.FinishedCondition(job); {
	case how == batchv1.JobComplete, succeeded >= ptr.Deref(job.Spec.Completions, 1): // a second before the Job says so
		return reached, ""
	case finished && d.Condition == podoptions.WhenStarted:
		return reached, ""
	case finished:
		return faulted, "it has failed"
	case ptr.Deref(job.Spec.Suspend, false):
		return dismissed, "it is suspended"
	case d.Condition == podoptions.WhenCompleted:
		return pending, ""
	}
	return s.ofPods(d, false, own)
}

// ofPods has a dependency reached when all its current pods have, as in Docker Compose; with oneWillDo, when any has.
// Pods that are lost or fit on no peer do not count against it: the status of one on a dead peer is out of date.
func (s dependencies) ofPods(d podoptions.Dependency, oneWillDo bool, current func(*corev1.Pod) bool) (standing, string) {
	count, why := map[standing]int{}, ""
	for _, pod := range s.pods {
		switch node := pod.Spec.NodeName; {
		case !current(pod) || pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodFailed:
		case d.Condition != podoptions.WhenCompleted && podoptions.OrderOf(pod, d.Container).Verb.Stops():
			count[dismissed]++
		case s.members[node].Stale && (oneWillDo || s.members[node].Liveness == Alive):
			count[pending]++
		case node != "" && s.members[node].Liveness != Alive || disrupted(pod) || unschedulable(pod):
			count[missing]++
		default:
			is, reason := ofContainer(d, pod, s.now)
			count[is]++
			why = max(why, reason) // the same in any order of the pods
		}
	}
	switch {
	case count[reached] > 0 && (oneWillDo || count[pending]+count[faulted] == 0):
		return reached, ""
	case count[faulted] > 0 && count[pending]+count[missing] == 0:
		return faulted, why
	case count[missing] > 0 && count[pending] == 0:
		return missing, ""
	case count[dismissed] > 0 && count[pending] == 0:
		return dismissed, stopped
	}
	return pending, ""
}

func unschedulable(pod *corev1.Pod) bool {
	_, c := podutil.GetPodCondition(&pod.Status, corev1.PodScheduled)
	return c != nil && c.Reason == corev1.PodReasonUnschedulable
}

func ofContainer(d podoptions.Dependency, pod *corev1.Pod, now time.Time) (standing, string) {
	c := container.Of(pod, d.Container)
	switch {
	case len(pod.Status.ContainerStatuses) == 0:
		return pending, ""
	case c.Status.Name == "":
		return faulted, "it has no such container"
	}
	switch c.Progress().Meets(d.Condition) {
	case container.Met:
		if d.Condition == podoptions.WhenHealthy && isUnchecked(c) && now.Sub(c.Since).Abs() < settling {
			return pending, ""
		}
		return reached, ""
	case container.HasEnded:
		if c.State == container.Created {
			return faulted, "it was stopped before it ran"
		}
		return faulted, fmt.Sprintf("it has exited with %d", c.ExitCode)
	case container.IsUnhealthy:
		return faulted, "it is unhealthy"
	case container.KeepsCrashing:
		return faulted, fmt.Sprintf("it keeps exiting with %d", c.ExitCode)
	}
	return pending, ""
}

// isSettling tells whether a container of a pod will count as healthy by time alone.
func (s dependencies) isSettling(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.Ready && c.State.Running != nil && s.now.Sub(c.State.Running.StartedAt.Time).Abs() < settling
	})
}

// isUnchecked reports whether a container is ready as soon as it runs.
func isUnchecked(c container.Container) bool {
	return c.Health == "" && c.Spec.ReadinessProbe == nil && c.Spec.StartupProbe == nil
}

// disrupted tells whether a pod is about to be ended for a reason that is not its own.
func disrupted(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
	})
}
