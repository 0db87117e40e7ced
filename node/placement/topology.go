package placement

import (
	"errors"
	"iter"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// together reports whether two nodes are in one domain of a topology.
func together(a, b *corev1.Node, key string) bool {
	one, has := a.Labels[key]
	other, too := b.Labels[key]
	return has && too && one == other
}

// matcher tells the pods that a term of owner is about. Labels of namespaces are not known here, so a term that
// selects namespaces by label is taken to be about all of them.
func matcher(owner *corev1.Pod, term corev1.PodAffinityTerm) func(*corev1.Pod) bool {
	selector, err := metav1.LabelSelectorAsSelector(term.LabelSelector)
	return func(pod *corev1.Pod) bool {
		inScope := term.NamespaceSelector != nil || slices.Contains(term.Namespaces, pod.Namespace) ||
			len(term.Namespaces) == 0 && pod.Namespace == owner.Namespace
		return err == nil && inScope && selector.Matches(labels.Set(pod.Labels))
	}
}

func (s *Site) affinity(pod *corev1.Pod, node *corev1.Node) error {
	if pod.Spec.Affinity == nil || pod.Spec.Affinity.PodAffinity == nil || podoptions.IsGuest(pod) { // that follows its owner
		return nil
	}
	for _, term := range pod.Spec.Affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
		matches, near, anywhere := matcher(pod, term), false, false
		for name, there := range s.nodes {
			if slices.ContainsFunc(s.others(pod, name), matches) {
				near, anywhere = near || together(node, there, term.TopologyKey), true
			}
		}
		first := !anywhere && matches(pod) && together(node, node, term.TopologyKey) // of pods that want each other
		if !near && !first {
			return errors.New("lacks the pods that it has to run beside")
		}
	}
	return nil
}

func isAffine(pod *corev1.Pod) bool {
	a := pod.Spec.Affinity
	return a != nil && (a.PodAffinity != nil || a.PodAntiAffinity != nil)
}

// related yields the other pods, with their nodes, between which and this one there may be an affinity or an anti-affinity.
func (s *Site) related(pod *corev1.Pod) iter.Seq2[*corev1.Pod, *corev1.Node] {
	byNode := s.affine
	if isAffine(pod) {
		byNode = s.pods
	}
	return func(yield func(*corev1.Pod, *corev1.Node) bool) {
		for name, pods := range byNode {
			there := s.nodes[name]
			for _, other := range pods {
				if there != nil && !same(pod, other) && !yield(other, there) {
					return
				}
			}
		}
	}
}

func repellent(pod *corev1.Pod) []corev1.PodAffinityTerm {
	if pod.Spec.Affinity == nil || pod.Spec.Affinity.PodAntiAffinity == nil {
		return nil
	}
	return pod.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
}

func (s *Site) antiAffinity(pod *corev1.Pod, node *corev1.Node) error {
	for other, there := range s.related(pod) {
		repels := func(a, b *corev1.Pod) bool {
			return slices.ContainsFunc(repellent(a), func(term corev1.PodAffinityTerm) bool {
				return together(node, there, term.TopologyKey) && matcher(a, term)(b)
			})
		}
		if repels(pod, other) || repels(other, pod) {
			return errors.New("has a pod that it must not run beside")
		}
	}
	return nil
}

func (s *Site) spread(pod *corev1.Pod, node *corev1.Node) error {
	for _, c := range pod.Spec.TopologySpreadConstraints {
		if c.WhenUnsatisfiable != corev1.DoNotSchedule {
			continue
		}
		matches := spreadMatcher(pod, c)
		counts := s.domains(pod, c, matches)
		domain, has := node.Labels[c.TopologyKey]
		least, after := 0, counts[domain]
		if len(counts) >= max(int(ptr.Deref(c.MinDomains, 1)), 1) {
			least = slices.Min(slices.Collect(maps.Values(counts)))
		}
		if matches(pod) {
			after++
		}
		if !has || after-least > int(c.MaxSkew) {
			return errors.New("would break its topology spread constraints")
		}
	}
	return nil
}

// spreadMatcher tells the pods that a constraint counts. The API has merged matchLabelKeys into its selector.
func spreadMatcher(pod *corev1.Pod, c corev1.TopologySpreadConstraint) func(*corev1.Pod) bool {
	return matcher(pod, corev1.PodAffinityTerm{LabelSelector: c.LabelSelector})
}

// domains counts the pods of a constraint in each domain. By default a dead node is one, too.
func (s *Site) domains(pod *corev1.Pod, c corev1.TopologySpreadConstraint, matches func(*corev1.Pod) bool) map[string]int {
	counts := map[string]int{}
	for name, node := range s.nodes {
		domain, has := node.Labels[c.TopologyKey]
		_, tainted := untolerated(pod, node)
		if !has || ptr.Deref(c.NodeAffinityPolicy, corev1.NodeInclusionPolicyHonor) == corev1.NodeInclusionPolicyHonor && !selects(pod, node) ||
			ptr.Deref(c.NodeTaintsPolicy, corev1.NodeInclusionPolicyIgnore) == corev1.NodeInclusionPolicyHonor && tainted {
			continue
		}
		counts[domain] += len(slices.DeleteFunc(s.others(pod, name), func(other *corev1.Pod) bool { return !matches(other) }))
	}
	return counts
}
