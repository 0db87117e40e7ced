package translate

import (
	"slices"

	v1 "k8s.io/api/core/v1"
)

// restrict pins the pod to those of its peers that are also among these, because of the key at path. Placement
// refuses a pod for which none is left, and names the keys.
func (p *pod) restrict(peers []string, path string) {
	peers = append([]string{}, slices.Compact(slices.Sorted(slices.Values(peers)))...)
	p.pins = append(p.pins, pin{path: path, peers: peers})
	p.peers = intersection(p.peers, peers)
}

// pin is one reason why a pod runs only on some peers.
type pin struct {
	path  string
	peers []string
}

// intersection returns the peers that are in both lists, of which the first may be nil for all. It is never nil.
func intersection(a, b []string) []string {
	return slices.DeleteFunc(append([]string{}, b...), func(peer string) bool { return a != nil && !slices.Contains(a, peer) })
}

func (t *translation) placement() {
	for _, p := range t.pods {
		if p.peers == nil {
			continue
		}
		p.template.Spec.Affinity = &v1.Affinity{NodeAffinity: &v1.NodeAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{{
				MatchExpressions: []v1.NodeSelectorRequirement{{Key: v1.LabelHostname, Operator: v1.NodeSelectorOpIn, Values: p.peers}},
			}}},
		}}
	}
}
