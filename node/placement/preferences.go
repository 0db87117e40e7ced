package placement

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// NoWorse says which preference speaks against taking a running pod from its node to another; nil if none does.
// Preferences of different kinds are not weighed against each other. The error reads as that of [Suits].
func (s *Site) NoWorse(pod *corev1.Pod, name string) error {
	from, to := s.nodes[pod.Spec.NodeName], s.nodes[name]
	if from == nil || to == nil {
		return errors.New("has no Node")
	}
	soft := func(t *corev1.Taint) bool { return t.Effect == corev1.TaintEffectPreferNoSchedule }
	if taint, found := corehelpers.FindMatchingUntoleratedTaint(klog.Background(), to.Spec.Taints, pod.Spec.Tolerations, soft, true); found {
		return fmt.Errorf("has the taint %s", taint.Key)
	}
	if nodeScore(pod, to) < nodeScore(pod, from) {
		return errors.New("matches its preferred node affinity less")
	}
	if s.podScore(pod, to) < s.podScore(pod, from) {
		return errors.New("matches the affinities between it and other pods less")
	}
	for _, c := range pod.Spec.TopologySpreadConstraints {
		counts := s.domains(pod, c, spreadMatcher(pod, c))
		there, has := to.Labels[c.TopologyKey]
		if here, had := from.Labels[c.TopologyKey]; had && (!has || counts[there] > counts[here]) {
			return errors.New("would make its topology spread less even")
		}
	}
	return nil
}

// nodeScore is the weight of the preferred node affinities that match. Terms that cannot be parsed match no node.
func nodeScore(pod *corev1.Pod, node *corev1.Node) int64 {
	if pod.Spec.Affinity == nil || pod.Spec.Affinity.NodeAffinity == nil {
		return 0
	}
	terms, err := nodeaffinity.NewPreferredSchedulingTerms(pod.Spec.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution)
	if err != nil {
		return 0
	}
	return terms.Score(node)
}

// podScore is the weight of the affinities, its own and those of others, that hold if the pod is on the node.
func (s *Site) podScore(pod *corev1.Pod, node *corev1.Node) (score int64) {
	for other, there := range s.related(pod) {
		weigh := func(owner, other *corev1.Pod) {
			for _, w := range weightedTerms(owner) {
				if together(node, there, w.PodAffinityTerm.TopologyKey) && matcher(owner, w.PodAffinityTerm)(other) {
					score += int64(w.Weight)
				}
			}
		}
		weigh(pod, other)
		weigh(other, pod)
	}
	return score
}

// requiredWeight outweighs all preferences, which have at most 100 each: a pod stays with those that require it.
const requiredWeight = 1 << 20

// weightedTerms are a pod's affinities, and with negative weights its preferred anti-affinities.
func weightedTerms(pod *corev1.Pod) (terms []corev1.WeightedPodAffinityTerm) {
	a := pod.Spec.Affinity
	if a != nil && a.PodAffinity != nil {
		terms = slices.Clone(a.PodAffinity.PreferredDuringSchedulingIgnoredDuringExecution)
		for _, term := range a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			terms = append(terms, corev1.WeightedPodAffinityTerm{Weight: requiredWeight, PodAffinityTerm: term})
		}
	}
	if a != nil && a.PodAntiAffinity != nil {
		for _, term := range a.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
			term.Weight = -term.Weight
			terms = append(terms, term)
		}
	}
	return terms
}
