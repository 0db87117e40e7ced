package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/workloads"
)

const (
	// servedAfter is how long a pod is ready on end before it counts as having served. A container without a probe is
	// ready from its start until it crashes.
	servedAfter = 10 * time.Second
	// undecidedFor is how long after a Checkpoint was taken its data may still be restored without being asked for.
	undecidedFor = 24 * time.Hour
)

// Observed is what the leader has seen of an update. No field goes back to false.
type Observed struct {
	// Started: a container of the new version has run. Served: a pod of it has been ready for 10 s, or may have been.
	Started bool `json:"started,omitempty"`
	Served  bool `json:"served,omitempty"`
	// OldServed: the old version of a changed workload was ready 10 s or more after the snapshots. It is also set
	// when they are too old to be restored without being asked for: after a day, or after a further update.
	OldServed bool `json:"oldServed,omitempty"`
	// Changed are the workloads that had a version before and have got a pod of another, as KIND/NAME.
	// So is a new one that has taken over a volume, as after a rename.
	Changed []string `json:"changed,omitempty"`
	// Stayed are those, sorted, whose version from before was ready 10 s or more after the snapshots.
	Stayed []string `json:"stayed,omitempty"`
	// Other is a pod that was ready with one of the volumes, and is no part of the update. It counts as the old version.
	Other string `json:"other,omitempty"`
	// Jobs are those that came with the update. A restore stops their pods.
	Jobs []string `json:"jobs,omitempty"`
	// Pods are the new ones as they were last seen, so that a new leader knows what it has missed.
	Pods map[types.UID]Sighting `json:"pods,omitempty"`
	// Undone answers [Spec.Undo].
	Undone *Undone `json:"undone,omitempty"`
}

// Outcome is how an update has gone so far.
type Outcome struct {
	// Taken tells whether the snapshots were taken.
	Taken bool
	// Started and Served are as in [Observed]. OldServes: the old version is ready, or was for long enough, so the
	// volumes have acknowledged writes that the snapshots lack.
	Started, Served, OldServes bool
	// Other is as in [Observed], and Deleted as in [Status].
	Other   string
	Deleted []string
}

// Disposable tells whether all that was written since the snapshots is from a version that has never served.
func (o Outcome) Disposable() bool { return o.Taken && o.Started && !o.Served && !o.OldServes }

// Outcome looks at the pods itself, since the leader may be behind. That of a missing Checkpoint is the zero value.
func (c *Client) Outcome(ctx context.Context, ref Ref) (Outcome, error) {
	cp, err := c.Get(ctx, ref)
	if apierrors.IsNotFound(err) {
		return Outcome{}, nil
	} else if err != nil {
		return Outcome{}, fmt.Errorf("read Checkpoint %s: %w", ref, err)
	}
	pods, err := c.pods(ctx, ref.Namespace)
	if err != nil {
		return Outcome{}, err
	}
	_, outcome := cp.Observe(pods, time.Now())
	return outcome, nil
}

func (c *Client) pods(ctx context.Context, namespace string) (all []*corev1.Pod, err error) {
	list, err := c.api.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the pods of namespace %s: %w", namespace, err)
	}
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	return all, nil
}

// Undecided tells whether it is taken, and neither version is known to have served since.
func (c *Checkpoint) Undecided() bool {
	return c.Status.Phase == Taken && !c.Status.Outcome.Served && !c.Status.Outcome.OldServed
}

// Workload returns the one of its workloads with that kind and name.
func (c *Checkpoint) Workload(kind, name string) (Workload, bool) {
	for _, w := range c.Spec.Workloads {
		if w.Kind == kind && w.Name == name {
			w.Namespace = c.Namespace
			return w, true
		}
	}
	return Workload{}, false
}

// IsNew tells whether a pod is of another version of one of the workloads than the data, or of a Job of the update.
func (c *Checkpoint) IsNew(pod *corev1.Pod) bool {
	kind, name := workloads.Of(pod)
	if kind == "Job" { // a Job of that name may have been replaced
		return slices.Contains(c.Status.Outcome.Jobs, name) && !pod.CreationTimestamp.Before(&c.CreationTimestamp)
	}
	w, is := c.Workload(kind, name)
	return is && RevisionOf(pod) != w.Revision
}

// Observe adds what the pods of its namespace show now to what was observed before. It does not change c.
func (c *Checkpoint) Observe(pods []*corev1.Pod, now time.Time) (Observed, Outcome) {
	seen, oldServes, other := c.Status.Outcome, false, c.Status.Outcome.Other
	if c.Status.Phase == Taken && !seen.Served {
		seen.Changed, seen.Pods = slices.Clone(seen.Changed), nil
		old := c.oldPods(pods)
		for _, pod := range pods {
			if c.IsNew(pod) {
				c.observeNew(&seen, pod, old.claims, now)
			}
		}
		changed := func(w string) bool { return slices.Contains(seen.Changed, w) }
		age := now.Sub(c.Status.TakenAt.Time)
		if age >= servedAfter { // a workload may be replaced long after the snapshots, as after a migration
			seen.Stayed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(seen.Stayed, old.ready))))
			seen.OldServed = seen.OldServed || old.other != "" || slices.ContainsFunc(seen.Stayed, changed) ||
				age > undecidedFor
			seen.Other = cmp.Or(seen.Other, old.other)
		}
		stopped := func(w string) bool { return !slices.Contains(old.there, w) }
		// If the update has replaced no workload, as when only a Job has run, all that is ready is the old version.
		other = cmp.Or(other, old.other)
		oldServes = other != "" || slices.ContainsFunc(old.ready, changed) || slices.ContainsFunc(seen.Stayed, stopped) ||
			len(old.ready) > 0 && len(seen.Changed) == 0
		if seen.Served {
			seen.Pods = nil
		}
	}
	return seen, Outcome{
		Taken: c.Status.Phase == Taken || c.Restored(), Deleted: c.Status.Deleted, Other: other,
		Started: seen.Started, Served: seen.Served, OldServes: oldServes || seen.OldServed,
	}
}

// observeNew adds a pod of the new version. shared are the claims that old pods have.
func (c *Checkpoint) observeNew(seen *Observed, pod *corev1.Pod, shared []string, now time.Time) {
	seen.Started = seen.Started || hasRun(pod)
	kind, name := workloads.Of(pod)
	if kind == "Job" { // its pod is ready while it runs, and serves nobody
		return
	}
	inherits := slices.ContainsFunc(c.Status.Volumes, func(v Volume) bool {
		return slices.Contains(claimsOf(&pod.Spec), v.Claim) && !slices.Contains(shared, v.Claim)
	})
	if w, _ := c.Workload(kind, name); (w.Revision != "" || inherits) && !slices.Contains(seen.Changed, kind+"/"+name) {
		seen.Changed = append(seen.Changed, kind+"/"+name)
	}
	if sighting, runs := sight(pod); runs {
		seen.Served = seen.Served || mayHaveServed(pod, c.Status.Outcome.Pods[pod.UID], sighting, now)
		if seen.Pods == nil {
			seen.Pods = map[types.UID]Sighting{}
		}
		seen.Pods[pod.UID] = sighting
	}
}

// oldPods sums up the pods that a restore would stop, and that are neither new, nor of a Job, nor being deleted.
type oldPods struct {
	there, ready []string // their workloads
	claims       []string
	other        string // see [Observed.Other]
}

func (c *Checkpoint) oldPods(pods []*corev1.Pod) (old oldPods) {
	for _, pod := range pods {
		kind, name := workloads.Of(pod)
		if kind == "Job" || pod.DeletionTimestamp != nil || c.IsNew(pod) || !c.Stops(pod) {
			continue
		}
		old.there, old.claims = append(old.there, kind+"/"+name), append(old.claims, claimsOf(&pod.Spec)...)
		if _, listed := c.Workload(kind, name); serves(pod) && listed {
			old.ready = append(old.ready, kind+"/"+name)
		} else if serves(pod) {
			old.other = pod.Name
		}
	}
	return old
}
