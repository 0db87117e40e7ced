package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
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

// placement says where each pod may run. Pods that share a volume run on one peer, and the first of them that is
// scheduled chooses it, so each has the pins and rules of all.
func (t *translation) placement() {
	for _, s := range t.services() {
		t.constrain(s)
	}
	t.findHomes()
	if t.site.Folders.Mode == compose.LiveFolders {
		t.joinProject()
		t.joinLenders()
	}
	t.synchronies().warnOfOverruled()
	for _, group := range t.volumeGroups() {
		var all pod
		for _, p := range group {
			for _, pin := range p.pins {
				all.restrict(pin.peers, pin.path)
			}
			all.rules = append(all.rules, p.rules...)
		}
		t.checkPlaceable(group, all.pins, all.rules)
		for _, p := range group {
			p.peers = all.peers
			requireNodes(&p.template.Spec, nodeRequirements(all.peers, all.rules))
			t.spread(p)
		}
	}
}

// volumeGroups partitions the pods into those that share a network or a claim of one machine, also through others.
func (t *translation) volumeGroups() (groups [][]*pod) {
	for _, p := range t.pods {
		claims := t.exclusiveClaims(p)
		shares := func(other *pod) bool {
			return p.network() == other.network() ||
				slices.ContainsFunc(t.exclusiveClaims(other), func(claim string) bool { return slices.Contains(claims, claim) })
		}
		var merged []*pod
		groups = slices.DeleteFunc(groups, func(group []*pod) bool {
			joins := slices.ContainsFunc(group, shares)
			if joins {
				merged = append(merged, group...)
			}
			return joins
		})
		groups = append(groups, append(merged, p))
	}
	return groups
}

// exclusiveClaims returns the pod's claims that are on one machine at a time.
func (t *translation) exclusiveClaims(p *pod) (claims []string) {
	for _, v := range p.template.Spec.Volumes {
		if claim := claimref.Named(&v); claim != "" && !t.onManyMachines(claim) {
			claims = append(claims, claim)
		}
	}
	return claims
}

// onManyMachines tells a claim such as one on NFS. The cluster's own volumes are on one, whatever their access mode.
func (t *translation) onManyMachines(name string) bool {
	claim := t.site.Claims[name]
	if claim == nil {
		return false
	}
	if volume.BuiltInKind(claim) != "" {
		return false
	}
	modes := claim.Spec.AccessModes
	return slices.Contains(modes, v1.ReadWriteMany) || slices.Contains(modes, v1.ReadOnlyMany)
}

// checkPlaceable refuses a group whose pins and rules no peer can meet.
func (t *translation) checkPlaceable(group []*pod, pins []pin, rules []nodeRule) {
	together := ""
	if len(group) > 1 {
		var names []string
		for _, p := range group {
			names = append(names, p.services[0].Name)
		}
		together = fmt.Sprintf(" (%s share volumes or a network, and so run on one peer)", strings.Join(names, ", "))
	}
	for i, a := range rules {
		for _, b := range rules[:i] {
			if a.contradicts(b) {
				t.refuse(a.path, "no peer has both %s and, as %s asks, %s%s: change one of them", a, b.path, b, together)
			}
		}
		if a.label == v1.LabelHostname && a.negated && len(t.site.Peers) > 0 {
			others := slices.DeleteFunc(slices.Clone(t.site.Peers), func(peer string) bool { return peer == a.value })
			pins = append(pins, pin{path: a.path, peers: others})
		}
	}
	var left, reasons []string
	for _, pin := range pins {
		left = intersection(left, pin.peers)
		reasons = append(reasons, fmt.Sprintf("%s allows %s", pin.path, cmp.Or(strings.Join(pin.peers, ", "), "none")))
		if len(left) == 0 {
			t.refuse(pin.path, "no peer can run it%s: %s. Give one peer all of these, or remove one",
				together, strings.Join(slices.Compact(reasons), "; "))
			return
		}
	}
}

func (r nodeRule) contradicts(other nodeRule) bool {
	if r.label != other.label || r.negated && other.negated {
		return false
	}
	return (r.value == other.value) == (r.negated != other.negated)
}

func (r nodeRule) String() string {
	if r.negated {
		return r.label + " != " + r.value
	}
	return r.label + " == " + r.value
}

// nodeRequirements are sorted, so that the order of services and constraints in a file restarts nothing.
func nodeRequirements(peers []string, rules []nodeRule) (all []v1.NodeSelectorRequirement) {
	if peers != nil {
		all = append(all, v1.NodeSelectorRequirement{Key: v1.LabelHostname, Operator: v1.NodeSelectorOpIn, Values: peers})
	}
	slices.SortFunc(rules, func(a, b nodeRule) int { return cmp.Compare(a.String(), b.String()) })
	for i, rule := range rules {
		operator := v1.NodeSelectorOpIn
		if rule.negated {
			operator = v1.NodeSelectorOpNotIn
		}
		if i == 0 || rule.String() != rules[i-1].String() {
			all = append(all, v1.NodeSelectorRequirement{Key: rule.label, Operator: operator, Values: []string{rule.value}})
		}
	}
	return all
}

// requireNodes adds requirements to the one term of the pod's required node affinity.
func requireNodes(spec *v1.PodSpec, requirements []v1.NodeSelectorRequirement) {
	if len(requirements) == 0 {
		return
	}
	spec.Affinity = cmp.Or(spec.Affinity, &v1.Affinity{})
	spec.Affinity.NodeAffinity = cmp.Or(spec.Affinity.NodeAffinity, &v1.NodeAffinity{})
	required := &spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	*required = cmp.Or(*required, &v1.NodeSelector{NodeSelectorTerms: []v1.NodeSelectorTerm{{}}})
	term := &(*required).NodeSelectorTerms[0]
	term.MatchExpressions = append(term.MatchExpressions, requirements...)
}
