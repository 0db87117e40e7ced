package rollout

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	util "k8s.io/kubectl/pkg/util/deployment"
)

// versions are the ReplicaSets of a Deployment by what they are to an update.
type versions struct {
	next   *appsv1.ReplicaSet   // of the Deployment's template; nil: not made yet
	stable *appsv1.ReplicaSet   // to go back to; nil: there is none
	others []*appsv1.ReplicaSet // the rest
}

// sort finds them out. The stable version is the one that the update began with. Before, it is one that runs and is not
// being tried: the newest that has passed its steps or has all connections, or else the one with the most pods, the oldest of several.
func sort(d *appsv1.Deployment, sets []*appsv1.ReplicaSet) (v versions) {
	v.next = newSet(d, sets)
	if m := MarkOf(v.next); m != nil && !m.Passed {
		for _, set := range sets {
			if set != v.next && hashOf(set) == m.Stable {
				v.stable = set
				return v.withOthers(sets)
			}
		}
	}
	for _, set := range sets {
		if v.mayBeStable(set) && (v.stable == nil || steadier(set, v.stable) < 0) {
			v.stable = set
		}
	}
	m := MarkOf(v.next)
	unseen := v.next != nil && (m == nil || m.Stable == "" && !m.Passed)
	if v.stable == nil && unseen && beginning(d) { // it may have been scaled down before anybody looked
		for _, set := range sets {
			if set != v.next && served(set, v.next) && (v.stable == nil || revision(set) > revision(v.stable)) {
				v.stable = set
			}
		}
	}
	return v.withOthers(sets)
}

// mayBeStable tells whether a version runs and is not being tried. After a switch the new version is such a one, unless the
// template is again that of the version which is kept for the way back.
func (v versions) mayBeStable(set *appsv1.ReplicaSet) bool {
	if set == v.next || scale(set) == 0 {
		return false
	}
	m := MarkOf(set)
	return m == nil || m.Passed || m.switched() && (v.next == nil || hashOf(v.next) != m.Stable || scale(v.next) == 0)
}

// beginning tells whether the pods of the Deployment's template were not all there yet since it changed.
func beginning(d *appsv1.Deployment) bool {
	c := util.GetDeploymentCondition(d.Status, appsv1.DeploymentProgressing)
	return c != nil && c.Reason != reasonComplete && d.Status.ObservedGeneration >= d.Generation
}

// revision is 0 if somebody has written into it.
func revision(set *appsv1.ReplicaSet) int64 {
	n, err := util.Revision(set)
	if err != nil {
		return 0
	}
	return n
}

func (v versions) withOthers(sets []*appsv1.ReplicaSet) versions {
	for _, set := range sets {
		if set != v.next && set != v.stable {
			v.others = append(v.others, set)
		}
	}
	slices.SortFunc(v.others, func(a, b *appsv1.ReplicaSet) int { return cmp.Compare(a.Name, b.Name) })
	return v
}

// steadier is below zero if a is more likely to be the stable version than b.
func steadier(a, b *appsv1.ReplicaSet) int {
	passed := func(set *appsv1.ReplicaSet) int64 {
		if m := MarkOf(set); m == nil || !m.Passed && !m.switched() {
			return 0
		}
		return revision(set)
	}
	return cmp.Or(-cmp.Compare(passed(a), passed(b)), -cmp.Compare(scale(a), scale(b)), older(a, b))
}

// older is below zero if a was made before b.
func older(a, b *appsv1.ReplicaSet) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}

// scale is how many pods a ReplicaSet is to have.
func scale(set *appsv1.ReplicaSet) int32 {
	if set.Spec.Replicas == nil {
		return 1
	}
	return *set.Spec.Replicas
}

func replicas(d *appsv1.Deployment) int32 {
	if d.Spec.Replicas == nil {
		return 1
	}
	return *d.Spec.Replicas
}

// available is how many pods of a ReplicaSet count as there.
func available(set *appsv1.ReplicaSet) int32 {
	if set == nil {
		return 0
	}
	return min(set.Status.AvailableReplicas, scale(set))
}

// pods is how many a step needs.
func (s Step) pods(replicas int32) int32 {
	return max(1, (replicas*int32(s.Pods)+99)/100)
}
