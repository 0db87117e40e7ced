package checkpoint

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// LinkAnnotation of a pod template names Deployments and StatefulSets of its namespace, separated by commas. Their
// volumes go back when an update of that template fails, although they have served meanwhile.
const LinkAnnotation = "rookery.io/undo-with"

// Links returns the names in the [LinkAnnotation] of a pod or its template.
func Links(annotations map[string]string) []string {
	return strings.Fields(strings.ReplaceAll(annotations[LinkAnnotation], ",", " "))
}

// Usage is what the pods of one workload have done since the snapshots.
type Usage struct {
	// Claims are the covered ones that they mount, and Links the names in their [LinkAnnotation]. Both are sorted.
	Claims []string `json:"claims,omitempty"`
	Links  []string `json:"links,omitempty"`
	// New: the update has made a pod of it. Started: such a pod has run. Served: it has served, or may have.
	// Completed: it has done its work, and ended.
	New       bool `json:"new,omitempty"`
	Started   bool `json:"started,omitempty"`
	Served    bool `json:"served,omitempty"`
	Completed bool `json:"completed,omitempty"`
	// Exposed: a new container has run on with a failing health check. As in Docker, clients reach it all the same, and
	// it may be the check that is wrong.
	Exposed bool `json:"exposed,omitempty"`
	// Probation: a new pod can be reached now, and it is too early to say whether it serves.
	Probation bool `json:"probation,omitempty"`
	// Stayed names a pod that is not new, and has served or may have.
	Stayed string `json:"stayed,omitempty"`
	// Undone: the leader has taken its update back, or has tried.
	Undone bool `json:"undone,omitempty"`
}

// pending tells whether it has a new version that has yet to prove itself.
func (u Usage) pending() bool { return u.New && !u.Served && !u.Completed && !u.Undone }

// Failing tells whether it has a new version that has run, and has neither served nor completed.
func (u Usage) Failing() bool { return u.Started && !u.Served && !u.Completed }

func (u Usage) links(workload string) bool {
	kind, name, _ := strings.Cut(workload, "/")
	return (kind == "Deployment" || kind == "StatefulSet") && slices.Contains(u.Links, name)
}

// observePod adds one pod to seen, whose maps it changes.
func (c *Checkpoint) observePod(seen *Observed, pod *corev1.Pod, now time.Time) {
	kind, name := workloads.Of(pod)
	key, links := kind+"/"+name, Links(pod.Annotations)
	claims := slices.DeleteFunc(reachedClaims(pod), func(claim string) bool {
		return !slices.ContainsFunc(c.Status.Volumes, func(v Volume) bool { return v.Claim == claim })
	})
	u := seen.Usage[key]
	if _, listed := c.Workload(kind, name); !listed && !c.IsNew(pod) {
		if len(claims)+len(links) == 0 || !servedSince(pod, c.Status.TakenAt.Time) {
			return
		}
		if kind == "Job" || kind == "Pod" { // a CronJob would add an entry with each run
			key = "Pod/" + strings.Join(slices.Concat(claims, links), ",")
			u = seen.Usage[key]
		}
	}
	u.Claims, u.Links = union(u.Claims, claims), union(u.Links, links)
	if c.IsNew(pod) {
		u.New, u.Started = true, u.Started || hasRun(pod)
		u.Completed = u.Completed || podoptions.Done(pod) && pod.DeletionTimestamp == nil ||
			kind == "Job" && pod.Status.Phase == corev1.PodSucceeded
		if sighting, begun := sight(pod); begun && kind != "Job" && !u.Served { // a Job is ready, and serves nobody
			u.Served = mayHaveServed(pod, c.Status.Outcome.Pods[pod.UID], sighting, now)
			u.Exposed = u.Exposed || runsAs(pod, "unhealthy", now.Add(-servedAfter))
			u.Probation = (u.Probation || sighting.Ready || runsAs(pod, "starting", now) || runsAs(pod, "unhealthy", now)) &&
				!u.Served
			seen.Pods[pod.UID] = sighting
		}
	} else if u.Stayed == "" && servedSince(pod, c.Status.TakenAt.Time) {
		u.Stayed = pod.Name
	}
	seen.Usage[key] = u
}

// reachedClaims leaves out a claim that a pod names beside those that it mounts, only to fail over with it.
func reachedClaims(pod *corev1.Pod) []string {
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	for _, c := range pod.Spec.EphemeralContainers {
		containers = append(containers, corev1.Container(c.EphemeralContainerCommon))
	}
	mounted := health.Claims(&corev1.PodSpec{Volumes: slices.DeleteFunc(slices.Clone(pod.Spec.Volumes), func(v corev1.Volume) bool {
		return !slices.ContainsFunc(containers, func(c corev1.Container) bool {
			return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
		})
	})})
	if len(mounted) == 0 {
		return health.Claims(&pod.Spec)
	}
	return mounted
}

// union returns a new, sorted slice without repetitions.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func intersect(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
