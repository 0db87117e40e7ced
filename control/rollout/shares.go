package rollout

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// VersionLabel of a Service has it reach one version only, whatever the others get: [TrafficNew], or
// [VersionStable]. If there is no update, or the version has no pod that is ready, it reaches all.
const (
	VersionLabel  = "rookery.io/version"
	VersionStable = "stable"
)

// Shares are the parts of a Service's new connections in percent, by the hash of versions; "" is for all the others.
// sets are those ReplicaSets of the Service's namespace that have a TrafficLabel. nil: each pod gets as many as any other.
func Shares(svc *corev1.Service, sets []*appsv1.ReplicaSet) map[string]int {
	if len(svc.Spec.Selector) == 0 {
		return nil
	}
	selector, rest, next := labels.SelectorFromSet(svc.Spec.Selector), 100, ""
	all := map[string]int{}
	for _, set := range sets {
		m := MarkOf(set)
		if m == nil || !selector.Matches(labels.Set(set.Spec.Template.Labels)) {
			continue
		}
		weight := min(max(m.Weight, 0), rest)
		all[hashOf(set)], rest = weight, rest-weight
		if set.Labels[TrafficLabel] == TrafficNew {
			next = hashOf(set)
		}
	}
	if len(all) == 0 {
		return nil
	}
	all[""] = rest
	switch version := svc.Labels[VersionLabel]; {
	case version == VersionStable:
		return only(all, "")
	case version == TrafficNew && next != "":
		return only(all, next)
	}
	return all
}

func only(all map[string]int, hash string) map[string]int {
	for h := range all {
		all[h] = 0
	}
	all[hash] = 100
	return all
}
