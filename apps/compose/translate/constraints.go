package translate

import (
	"math"
	"regexp"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// nodeRule is a condition on the labels of a pod's Node, and the key that asks for it.
type nodeRule struct {
	path, label, value string
	negated            bool
}

var constraintSyntax = regexp.MustCompile(`^\s*([^=!\s]+)\s*(==|!=)\s*(\S.*?)\s*$`)

// constrain reads the service's platform and deploy.placement.constraints into its pod.
func (t *translation) constrain(s *service) {
	if s.Platform != "" {
		t.constrainPlatform(s)
	}
	path := s.key("deploy.placement.constraints")
	for _, text := range s.deployment().Placement.Constraints {
		parts := constraintSyntax.FindStringSubmatch(text)
		if parts == nil {
			t.refuse(path, "%q is not a constraint: write it as node.labels.disk == ssd, or with !=", text)
			continue
		}
		if strings.EqualFold(parts[1], "node.role") {
			t.warn(path, "%q has no effect: peers have no roles. node.hostname == NAME pins a service", text)
			continue
		}
		label, known := t.nodeLabel(path, parts[1])
		if known {
			t.require(s.pod, nodeRule{path: path, label: label, value: parts[3], negated: parts[2] == "!="})
		}
	}
}

func (t *translation) constrainPlatform(s *service) {
	path, parts := s.key("platform"), strings.Split(strings.ToLower(s.Platform), "/")
	switch {
	case len(parts) == 1 && parts[0] == "linux":
	case len(parts) == 1 && parts[0] != "windows":
		t.require(s.pod, nodeRule{path: path, label: v1.LabelArchStable, value: parts[0]})
	case parts[0] == "linux":
		t.require(s.pod, nodeRule{path: path, label: v1.LabelArchStable, value: parts[1]})
	default:
		t.refuse(path, "%q is not Linux, and peers run only Linux containers: use an image for Linux", s.Platform)
	}
}

// nodeLabel returns the label of a Node that stands for one of Swarm's attributes of a node.
func (t *translation) nodeLabel(path, attribute string) (label string, known bool) {
	switch lower := strings.ToLower(attribute); {
	case lower == "node.hostname":
		return v1.LabelHostname, true
	case lower == "node.platform.os":
		return v1.LabelOSStable, true
	case lower == "node.platform.arch":
		return v1.LabelArchStable, true
	case strings.HasPrefix(lower, "node.labels.") || strings.HasPrefix(lower, "engine.labels."):
		label = strings.SplitN(attribute, ".", 3)[2]
		if len(validation.IsQualifiedName(label)) == 0 {
			return label, true
		}
		t.refuse(path, "%q cannot be a label of a Node: use at most 63 letters, digits, hyphens, underscores and dots", label)
	default:
		t.refuse(path, "a peer has no %q: use node.hostname, node.labels.NAME or node.platform.arch", attribute)
	}
	return "", false
}

// require adds a rule to the pod. One on the host name is a pin where the peers are known.
func (t *translation) require(p *pod, rule nodeRule) {
	switch rule.label {
	case v1.LabelArchStable:
		rule.value = compose.Architecture(rule.value)
	case v1.LabelHostname, v1.LabelOSStable:
		rule.value = strings.ToLower(rule.value)
	}
	switch pins := rule.label == v1.LabelHostname && len(t.site.Peers) > 0; {
	case len(validation.IsValidLabelValue(rule.value)) > 0:
		t.refuse(rule.path, "no label of a Node can have the value %q: correct it", rule.value)
	case rule.label == v1.LabelOSStable && (rule.value == "linux") == rule.negated:
		t.refuse(rule.path, "all peers run Linux: remove the constraint on node.platform.os")
	case pins && !rule.negated && !slices.Contains(t.site.Peers, rule.value):
		t.refuse(rule.path, "there is no peer %q: write one of %s", rule.value, strings.Join(t.site.Peers, ", "))
	case pins && !rule.negated:
		p.restrict([]string{rule.value}, rule.path)
	default:
		p.rules = append(p.rules, rule)
	}
}

// spread turns the preferences and max_replicas_per_node of the pod's services into topology spread constraints.
func (t *translation) spread(p *pod) {
	var constraints []v1.TopologySpreadConstraint
	add := func(label string, when v1.UnsatisfiableConstraintAction, skew int32) *v1.TopologySpreadConstraint {
		constraints = slices.DeleteFunc(constraints, func(c v1.TopologySpreadConstraint) bool {
			return c.TopologyKey == label && c.WhenUnsatisfiable == when
		})
		constraints = append(constraints, v1.TopologySpreadConstraint{
			TopologyKey: label, WhenUnsatisfiable: when, MaxSkew: skew,
			LabelSelector: &metav1.LabelSelector{MatchLabels: p.selector()},
		})
		return &constraints[len(constraints)-1]
	}
	most := uint64(math.MaxInt32)
	for _, s := range p.services {
		placement := s.deployment().Placement
		for _, preference := range placement.Preferences {
			if label, known := t.nodeLabel(s.key("deploy.placement.preferences"), preference.Spread); known {
				add(label, v1.ScheduleAnyway, 1)
			}
		}
		if placement.MaxReplicas > 0 && placement.MaxReplicas < most {
			most = placement.MaxReplicas
			// With fewer domains than minDomains, the skew is counted from zero, and so bounds the pods of each Node.
			add(v1.LabelHostname, v1.DoNotSchedule, int32(most)).MinDomains = new(int32(math.MaxInt32))
			t.checkRoom(s, most)
		}
	}
	if len(constraints) > 0 && p.kind != kindDaemonSet {
		add(v1.LabelHostname, v1.ScheduleAnyway, 1) // the scheduler's default, which any constraint replaces
		p.template.Spec.TopologySpreadConstraints = constraints
	}
}

func (t *translation) checkRoom(s *service, perPeer uint64) {
	peers := s.pod.peers
	if peers == nil {
		peers = t.site.Peers
	}
	if room := uint64(len(peers)) * perPeer; room > 0 && room < uint64(s.pod.replicas) {
		t.warn(s.key("deploy.placement.max_replicas_per_node"), "only %d of its %d replicas fit on %s: the others wait "+
			"for more peers", room, s.pod.replicas, strings.Join(peers, ", "))
	}
}
