package controller

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/volume"
)

// startWait is how long a pod waits for a dependency that is starting after a reboot or an outage, or of which an island
// cannot know. A database may have to replay its log, and its machine may boot minutes later.
const startWait = 5 * time.Minute

// faultWait is startWait for a dependency that is unhealthy or keeps exiting. It may still be recovering, but Docker
// would have started the pod at once.
const faultWait = 2 * time.Minute

// patience is how long a pod waits for its dependencies.
type patience struct {
	// resumes says that the pod has run before. Without it, the pod waits for ever.
	resumes bool
	waited  time.Duration
	// booted says that the dependencies are starting too, after a reboot or an outage. One that fails then may only be
	// slow, so it is waited for unless it has ended for good.
	booted bool
}

// limit is how long the pod waits for a dependency of that standing.
func (p patience) limit(is standing) time.Duration {
	switch {
	case !p.booted || is == missing:
		return resumeWait
	case is == faulted:
		return faultWait
	}
	return startWait
}

// awaitsPeer tells whether a pod of the namespace is on a peer that is awaited after an outage. That time does not
// count against any pod's patience, so that a chain of dependencies waits as a whole.
func (s dependencies) awaitsPeer() bool {
	return slices.ContainsFunc(s.pods, func(pod *corev1.Pod) bool {
		return pod.DeletionTimestamp == nil && s.members[pod.Spec.NodeName].Awaited > 0
	})
}

// ended tells whether a dependency is a Job or a container that has ended for good, and returns its pod's annotations.
func (s dependencies) ended(d podoptions.Dependency) (annotations map[string]string, ended bool) {
	if job := named(s.jobs, d.Name); d.Kind == "Job" && job != nil {
		return job.Spec.Template.Annotations, true
	}
	for _, pod := range s.pods {
		if kind, name := workloads.Of(pod); kind == d.Kind && name == d.Name && podoptions.StateOf(pod, d.Container).Stays {
			return pod.Annotations, true
		}
	}
	return nil, false
}

// behind returns what a dependency depends on, by its pod's annotations. If it does not run again, a pod that resumes
// waits for these in its place: the application behind a migration needs the database.
func behind(d podoptions.Dependency, annotations map[string]string) []podoptions.Dependency {
	options, _ := podoptions.Of(annotations) // invalid ones name nothing, and their own pod says so
	all := slices.Clone(options.Container(d.Container).DependsOn)
	for i := range all {
		if all[i].Kind == "" {
			all[i].Kind, all[i].Name = d.Kind, d.Name
		}
	}
	return all
}

// awaitsVolume tells whether a pod has a replicated volume that waits for the pod's peer after an outage.
func (t triage) awaitsVolume(pod *corev1.Pod, peer Member) bool {
	if peer.Awaited == 0 || pod.DeletionTimestamp != nil {
		return false
	}
	volumes, held := t.inherited(pod)
	return held && slices.ContainsFunc(volumes, func(pv *corev1.PersistentVolume) bool {
		r := volume.RecordOf(pv, nil)
		return isReplicated(pv) && r.Made && !r.Complete() && r.Promote == ""
	})
}
