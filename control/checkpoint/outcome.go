package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

const (
	// servedAfter is how long a new pod without a readiness probe is ready on end before it counts as having served.
	// Such a pod is ready from its start until it crashes.
	servedAfter = health.Settling
	// undecidedFor is how long after a Checkpoint was taken its data may still be restored without being asked for.
	undecidedFor = 24 * time.Hour
)

// Observed is what the leader has seen of an update.
type Observed struct {
	// Usage is by workload, as KIND/NAME. [Checkpoint.Groups] decides by it.
	Usage map[string]Usage `json:"usage,omitempty"`
	// Tracked: Usage goes back to the moment of the snapshots. Without that, nothing is restored unattended. It ends
	// after a day, with a further update, and when a leader of an earlier version writes the status.
	Tracked bool `json:"tracked,omitempty"`
	// Restored is what its restores have taken back. In a Checkpoint that is restored, nil stands for all.
	Restored *Part `json:"restored,omitempty"`

	// The next six fields sum up Usage. Started: a container of a new version has run.
	Started bool `json:"started,omitempty"`
	// Served and OldServed are false while a group is undecided. Then Served says that a new version has served, and
	// OldServed that another pod has, or that this is not known.
	Served    bool `json:"served,omitempty"`
	OldServed bool `json:"oldServed,omitempty"`
	// Changed are the workloads that have got a pod of a new version, and Stayed those of the update whose version from
	// before has served. Both are sorted, as KIND/NAME.
	Changed []string `json:"changed,omitempty"`
	Stayed  []string `json:"stayed,omitempty"`
	// Other is a pod that has served with one of the volumes, and is no part of the update.
	Other string `json:"other,omitempty"`

	// Jobs are those that came with the update. A restore stops their pods.
	Jobs []string `json:"jobs,omitempty"`
	// Pods are the new ones as they were last seen, so that a new leader knows what it has missed.
	Pods map[types.UID]Sighting `json:"pods,omitempty"`
	// Undone answers [Spec.Undo].
	Undone *Undone `json:"undone,omitempty"`
}

// Outcome is how an update has gone so far, for one [VolumeGroup] or for all together.
type Outcome struct {
	// Taken tells whether the snapshots were taken.
	Taken bool
	// Started: a container of a new version has run. Served: a pod of it has served. OldServes: another pod has.
	// After either, the volumes may have acknowledged writes that the snapshots lack.
	Started, Served, OldServes bool
	// Other is as in [Observed], and Deleted as in [Status].
	Other   string
	Deleted []string
}

// Disposable tells whether all that was written since the snapshots is from a version that has never served.
func (o Outcome) Disposable() bool { return o.Taken && o.Started && !o.Served && !o.OldServes }

// Outcome is that of all groups of [Client.Observed]. That of a missing Checkpoint is the zero value.
func (c *Client) Outcome(ctx context.Context, ref Ref) (Outcome, error) {
	cp, err := c.Observed(ctx, ref)
	if cp == nil {
		return Outcome{}, err
	}
	return cp.outcome(), nil
}

// Observed reads a Checkpoint and adds what the pods show now, since the leader may be behind. A missing one is nil.
func (c *Client) Observed(ctx context.Context, ref Ref) (*Checkpoint, error) {
	cp, err := c.Get(ctx, ref)
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read Checkpoint %s: %w", ref, err)
	}
	pods, err := c.Pods(ctx, ref.Namespace)
	if err != nil {
		return nil, err
	}
	cp.Status.Outcome, _ = cp.Observe(pods, time.Now())
	return cp, nil
}

// Pods reads those of a namespace, for [Checkpoint.Observe].
func (c *Client) Pods(ctx context.Context, namespace string) (all []*corev1.Pod, err error) {
	list, err := c.api.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the pods of namespace %s: %w", namespace, err)
	}
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	return all, nil
}

// Undecided tells whether it is taken, and some of its update may still be undone unattended.
func (c *Checkpoint) Undecided() bool {
	return c.Restorable() && !c.Status.Outcome.Served && !c.Status.Outcome.OldServed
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

// Watched tells whether its pods still have to be observed.
func (c *Checkpoint) Watched() bool {
	return (c.Restorable() || c.Holding()) && (c.Spec.Armed || !c.Status.Outcome.Served)
}

// Baseline is the first observation, of the pods as they were just before the snapshots. So a pod that serves on for
// only a moment is on record.
func (c *Checkpoint) Baseline(pods []*corev1.Pod) Observed {
	first := *c
	first.Status.Outcome = Observed{Tracked: true, Jobs: c.Status.Outcome.Jobs}
	return first.observe(pods, c.Status.TakenAt.Time)
}

// Observe adds what the pods of its namespace show now to what was observed before. It does not change c.
func (c *Checkpoint) Observe(pods []*corev1.Pod, now time.Time) (Observed, Outcome) {
	next := *c
	if c.Watched() {
		next.Status.Outcome = c.observe(pods, now)
	}
	return next.Status.Outcome, next.outcome()
}

func (c *Checkpoint) observe(pods []*corev1.Pod, now time.Time) Observed {
	next := *c
	seen := &next.Status.Outcome
	seen.Tracked = seen.Tracked && now.Sub(c.Status.TakenAt.Time) <= undecidedFor
	seen.Usage, seen.Pods = map[string]Usage{}, map[types.UID]Sighting{}
	for key, u := range c.Status.Outcome.Usage {
		u.Probation = false
		seen.Usage[key] = u
	}
	for _, pod := range pods {
		c.observePod(seen, pod, now)
	}
	seen.Changed, seen.Stayed = nil, nil
	for _, w := range c.Spec.Workloads {
		key := w.Kind + "/" + w.Name
		if seen.Usage[key].New && w.Kind != "Job" {
			seen.Changed = union(seen.Changed, []string{key})
		}
		if seen.Usage[key].Stayed != "" {
			seen.Stayed = union(seen.Stayed, []string{key})
		}
	}
	all := next.outcome()
	decided := !slices.ContainsFunc(next.Groups(), func(g VolumeGroup) bool { return g.Undecided(IfUnserved) })
	seen.Started, seen.Other = all.Started, all.Other
	proven := all.Served && !slices.ContainsFunc(slices.Collect(maps.Values(seen.Usage)), func(u Usage) bool {
		return u.Exposed && !u.Served
	})
	seen.Served, seen.OldServed = decided && proven, decided && (all.OldServes || all.Served && !proven)
	return *seen
}

func (c *Checkpoint) outcome() Outcome {
	all := Outcome{Taken: c.Status.Phase == Taken || c.Restored(), Deleted: c.Status.Deleted}
	if seen := c.Status.Outcome; all.Taken && !seen.Tracked {
		all.Started, all.Served, all.OldServes = seen.Started, seen.Served, true
	}
	for _, g := range c.Groups() {
		all.Started, all.Served = all.Started || g.Started, all.Served || g.Served
		all.OldServes, all.Other = all.OldServes || g.OldServes, cmp.Or(all.Other, g.Other)
	}
	return all
}
