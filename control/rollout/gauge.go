package rollout

import (
	"math"

	appsv1 "k8s.io/api/apps/v1"
)

// busier is how many times the connections per pod of the stable version a new one must have before autoscalers go by it.
// Below that the stable one says nearly the same from more pods, and a canary that misbehaves scales nothing.
const busier = 1.25

// Gauge is the version by whose pods an autoscaler judges a Deployment while its connections are divided, and as how many pods
// they count; nil: all pods count, as in Kubernetes.
//
// An autoscaler multiplies the load of a pod by the number of pods. With the pods of both versions, what a pod uses when idle
// would count up to twice, and each scaling would cause the next. So it sees the version whose pods get the most connections
// each, and as many of them as all connections would need at that rate.
func Gauge(d *appsv1.Deployment, sets []*appsv1.ReplicaSet) (gauge *appsv1.ReplicaSet, pods int32) {
	divided, rest, restPods := false, 100, int32(0)
	for _, set := range sets {
		if weight, own := share(set); own {
			divided, rest = true, rest-weight
		} else {
			restPods += scale(set)
		}
	}
	most := 0.0
	for _, set := range sets {
		if !divided || available(set) == 0 {
			continue
		}
		weight, own := share(set)
		each := float64(weight) / float64(scale(set)) // percent of the connections for each pod
		if !own {
			each = float64(rest) / float64(restPods)
		}
		rank := each
		if own {
			rank /= busier
		}
		if rank > most {
			gauge, most = set, rank
			pods = max(scale(set), min(replicas(d), int32(math.Round(100/each))))
		}
	}
	return gauge, pods
}

// share is a version's part of the connections in percent, if it has one of its own.
func share(set *appsv1.ReplicaSet) (weight int, own bool) {
	if m := MarkOf(set); m != nil && set.Labels[TrafficLabel] != "" {
		return m.Weight, true
	}
	return 0, false
}
