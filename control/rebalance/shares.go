package rebalance

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// share is what an open node has of the pods that count.
type share struct {
	node   string
	memory int64
	load   int
	own    map[types.UID]int // by ReplicaSet or StatefulSet
	left   []types.UID       // as [State.Left]
}

// shares tell which moves make the cluster more even. A plan asks that for each pod and node after each move, so they
// hold all that the answer takes.
type shares struct {
	byName  map[string]*share
	targets []*share          // by name
	most    map[types.UID]int // the most pods that an owner has on one open node
}

func sharesOf(c *cluster, left map[string][]types.UID) *shares {
	s := &shares{byName: map[string]*share{}, most: map[types.UID]int{}}
	for name, node := range c.nodes {
		if open(node) {
			s.byName[name] = &share{node: name, memory: node.Status.Allocatable.Memory().Value(), own: map[types.UID]int{}, left: slices.Clip(left[name])}
		}
	}
	s.targets = slices.SortedFunc(maps.Values(s.byName), func(a, b *share) int { return cmp.Compare(a.node, b.node) })
	for _, pod := range c.pods {
		if on, owner := s.byName[pod.Spec.NodeName], ownerOf(pod); on != nil && counts(pod) {
			on.load++
			on.own[owner]++
			s.most[owner] = max(s.most[owner], on.own[owner])
		}
	}
	return s
}

// counts tells whether a pod is part of a node's share. Those of DaemonSets are everywhere, and those of Jobs pass.
func counts(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner == nil || owner.Kind != "DaemonSet" && owner.Kind != "Job"
}

// keepTargets leaves only options of moving to these nodes.
func (s *shares) keepTargets(nodes map[string]bool) {
	s.targets = slices.DeleteFunc(s.targets, func(to *share) bool { return !nodes[to.node] })
}

// shift takes a move as done.
func (s *shares) shift(m Move) {
	if from := s.byName[m.From]; from != nil {
		from.load--
		from.own[m.Owner]--
		from.left = append(from.left, m.Owner)
	}
	if to := s.byName[m.To]; to != nil {
		to.load++
		to.own[m.Owner]++
	}
	s.most[m.Owner] = 0
	for _, on := range s.byName {
		s.most[m.Owner] = max(s.most[m.Owner], on.own[m.Owner])
	}
}

// option is a move that makes the cluster more even, whether it is possible or not.
type option struct {
	pod *corev1.Pod
	to  string
	// spread and load are how many more pods the source has than the target: of the pod's workload, and of all.
	spread, load int
}

// appendOptions appends, by the target's name, the moves of a pod that spread its workload better, or as well and even
// out the nodes. Either lowers a sum of squares, the first without regard to the second: so moves come to an end, and no
// state returns.
func (s *shares) appendOptions(all []option, pod *corev1.Pod) []option {
	from, owner := s.byName[pod.Spec.NodeName], ownerOf(pod)
	if from == nil || !counts(pod) {
		return all
	}
	own, outnumbered := 1, false // a pod from where its workload has more would soon take its place
	if owner != "" {
		own, outnumbered = from.own[owner], from.own[owner] < s.most[owner]
	}
	for _, to := range s.targets {
		o := option{pod: pod, to: to.node, spread: own, load: from.load - to.load}
		crowds := int64(to.load+1)*from.memory > int64(from.load)*to.memory // a small machine has a small share
		evens := o.load > 1 && !crowds && !outnumbered
		if own <= 1 && !evens { // as most are, which spares the lookup
			continue
		}
		if owner != "" {
			o.spread -= to.own[owner]
		}
		if o.spread > 1 || o.spread == 1 && evens && !slices.Contains(to.left, owner) {
			all = append(all, o)
		}
	}
	return all
}
