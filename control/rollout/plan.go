package rollout

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	util "k8s.io/kubectl/pkg/util/deployment"
)

// Facts are what a decision depends on.
type Facts struct {
	Deployment *appsv1.Deployment
	Sets       []*appsv1.ReplicaSet // that it owns
	Way        Way
	// Pods are those of a ReplicaSet, also while they end.
	Pods func(*appsv1.ReplicaSet) []*corev1.Pod
	// Listed is how many of a ReplicaSet's pods are ready endpoints of every Service that selects them.
	Listed func(*appsv1.ReplicaSet) int32
	// Answers are those of the new version, and of the old one meanwhile.
	Answers func(*appsv1.ReplicaSet) Answers
	// Deferred tells whether the data may still have to go back with the version, which others decide. Until then the
	// version is neither rolled back nor the stable one. It is asked only when one of these is due. nil: never.
	Deferred func() bool
	Now      time.Time
}

// Decision is what is to be done.
type Decision struct {
	Sets []Change
	// Next is when there is something to decide if nothing changes until then; zero: never.
	Next time.Time
	// Events are to be told of the Deployment.
	Events []Event
}

// Change is what a ReplicaSet is to be like.
type Change struct {
	Set   *appsv1.ReplicaSet // as it is
	Mark  *Mark              // nil: none
	Role  string             // TrafficNew, TrafficOld or ""
	Scale int32
	// Most is how many pods all versions may have while a step is taken; 0: as the Deployment says.
	Most int32
}

// Apply returns the ReplicaSet as it is to be, and whether that is not how it is.
func (c Change) Apply(d *appsv1.Deployment) (set *appsv1.ReplicaSet, changed bool) {
	set = c.Set.DeepCopy()
	changed = Write(set, c.Mark, c.Role)
	changed = inherit(set, d) || changed
	most := c.Most
	if most == 0 {
		surge, _ := limits(d)
		most = replicas(d) + surge
	}
	// Kubernetes takes one with another desired scale for one that has not followed the user's scaling yet, and finds out
	// from the most that there were how much of it is this one's.
	followed := set.Annotations[util.DesiredReplicasAnnotation] == strconv.Itoa(int(replicas(d)))
	if scale(set) != c.Scale || (c.Most > 0 || followed) && scale(set) > 0 {
		changed = noteScale(set, replicas(d), most) || scale(set) != c.Scale || changed
		set.Spec.Replicas = new(c.Scale)
	}
	return set, changed
}

// Event is told to the user.
type Event struct {
	Warning         bool
	Reason, Message string
}

// Plan says what an update needs now. It is asked again whenever something has changed, and at Next.
func Plan(f Facts) Decision {
	out := sort(f.Deployment, f.Sets).plan(f)
	for _, set := range f.Sets {
		outdated := differs(set, f.Deployment, UpdateAnnotation) || differs(set, f.Deployment, UndoAnnotation)
		if outdated && !slices.ContainsFunc(out.Sets, func(c Change) bool { return c.Set == set }) {
			out.leave(set, MarkOf(set), set.Labels[TrafficLabel]) // see inherit
		}
	}
	return out
}

func (v versions) plan(f Facts) (out Decision) {
	switch {
	case !f.Way.planned():
		for _, set := range f.Sets {
			out.leave(set, nil, "")
		}
		return out
	case v.next == nil || replicas(f.Deployment) == 0:
		return out // Kubernetes makes it first; and without pods nothing goes on
	case v.stable == nil:
		return v.settle(f)
	}
	u := update{Facts: f, versions: v, mark: attempt(v.next), out: &out}
	if u.mark == nil {
		if f.Deployment.Spec.Paused {
			return out
		}
		u.begin()
	}
	u.decide()
	return out
}

func (w Way) planned() bool { return len(w.Steps) > 0 || w.Undo }

// ends tells whether a version has pods that end. Until each peer knows of every one, it would get connections again if its
// share of nothing were taken away.
func (f Facts) ends(set *appsv1.ReplicaSet) bool { return scale(set) == 0 && len(f.Pods(set)) > 0 }

// settle is for when there is nothing to replace: no version but the Deployment's own gets connections.
func (v versions) settle(f Facts) (out Decision) {
	ending := false
	for _, set := range v.others {
		ends, role := f.ends(set), ""
		if ending = ending || ends; scale(set) > 0 || ends && set.Labels[TrafficLabel] != "" {
			role = TrafficOld
		}
		out.leave(set, retired(set, v.next), role)
	}
	switch m := MarkOf(v.next); {
	case m == nil, m.Stable == "" && !m.Passed && available(v.next) == 0: // it has not shown yet that it runs
		out.leave(v.next, m, "")
	case ending && m.Undone == "" && v.next.Labels[TrafficLabel] == TrafficNew:
		out.leave(v.next, &Mark{Passed: true, Began: m.Began, Weight: 100}, TrafficNew)
	default:
		out.leave(v.next, &Mark{Passed: true, Began: m.Began}, "")
	}
	return out
}

// leave keeps the scale.
func (d *Decision) leave(set *appsv1.ReplicaSet, m *Mark, role string) {
	d.Sets = append(d.Sets, Change{Set: set, Mark: m, Role: role, Scale: scale(set)})
}

func (d *Decision) tell(warning bool, reason, format string, args ...any) {
	d.Events = append(d.Events, Event{warning, reason, fmt.Sprintf(format, args...)})
}
