package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// The networks that Docker always has. The last two belong to each project alone.
const (
	hostNetwork   = "host"
	bridgeNetwork = "bridge"
	noNetwork     = "none"
)

// network is one that a service is on.
type network struct {
	// name is Docker's, such as app_default, as it fits into a label. Projects that use the same one share the network.
	name           string
	internal, ipv6 bool
	// settings are the service's on it; nil: it has none.
	settings *types.ServiceNetworkConfig
}

func (n network) label() string { return podoptions.NetworkLabel + n.name }

func (n network) shareable() bool { return n.name != bridgeNetwork && n.name != noNetwork }

// allInternal tells whether there are networks, and none of them leads anywhere else.
func allInternal(on []network) bool {
	return len(on) > 0 && !slices.ContainsFunc(on, func(n network) bool { return !n.internal })
}

// networks puts the pods on their networks, gives them their names and their resolver, and isolates them.
func (t *translation) networks() {
	for _, p := range t.pods {
		var on []network
		for _, s := range p.services {
			t.reportAttachments(s)
			on = append(on, t.networksOf(s.ServiceConfig)...)
		}
		if p.owner != nil {
			continue
		} else if slices.ContainsFunc(on, func(n network) bool { return n.name == hostNetwork }) {
			t.useHostNetwork(p)
			t.setResolver(p, nil)
			continue
		}
		for _, n := range on {
			p.template.Labels[n.label()] = "true"
		}
		t.attachLANs(p)
		t.setResolver(p, on)
		t.addNames(p, on)
	}
	t.isolateNetworks()
	t.reportNetworks()
	t.gateway()
}

// networksOf returns the networks that a service names itself: none if it uses those of another.
func (t *translation) networksOf(s types.ServiceConfig) (on []network) {
	switch kind, _, _ := strings.Cut(s.NetworkMode, ":"); kind {
	case "service", "container", "ns":
		return nil
	case "default", "private", "slirp4netns", "pasta": // the last three are Podman's
		return []network{{name: bridgeNetwork}}
	case "":
	default: // host, none, bridge, or a network by Docker's name for it
		return []network{t.networkCalled(s.NetworkMode)}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		n := t.networkCalled(t.dockerNetworkName(key))
		n.settings = s.Networks[key]
		on = append(on, n)
	}
	if len(on) == 0 { // network_mode is there, and empty
		on = append(on, t.networkCalled(t.dockerNetworkName("default")))
	}
	return on
}

// dockerNetworkName is the name that Docker gives the network that has this key in the file.
func (t *translation) dockerNetworkName(key string) string {
	config := t.project.Networks[key]
	if config.Driver == hostNetwork {
		return hostNetwork
	}
	return cmp.Or(config.Name, t.project.Name+"_"+key)
}

// networkCalled returns the network that Docker knows by that name.
func (t *translation) networkCalled(name string) network {
	n := network{name: name, internal: name == noNetwork}
	for key, config := range t.project.Networks {
		if t.dockerNetworkName(key) == name {
			n.internal = n.internal || config.Internal
			n.ipv6 = n.ipv6 || config.EnableIPv6 != nil && *config.EnableIPv6
		}
	}
	if len(validation.IsQualifiedName(n.label())) > 0 {
		n.name = stableLabel(name)
	}
	return n
}

// usedNetworks are the networks of all services, sorted. Those of profiles that are not enabled count: they may run.
func (t *translation) usedNetworks() (all []network) {
	for _, s := range t.project.AllServices() {
		all = append(all, t.networksOf(s)...)
	}
	all = slices.DeleteFunc(all, func(n network) bool { return n.name == hostNetwork })
	slices.SortFunc(all, func(a, b network) int { return cmp.Compare(a.name, b.name) })
	return slices.CompactFunc(all, func(a, b network) bool { return a.name == b.name })
}

// useHostNetwork gives the pod the network of its peer, and so its host name. Such pods of a project talk over
// localhost, so they prefer each other's peer. That is not required: their pins may differ, and one may be on a dead peer.
func (t *translation) useHostNetwork(p *pod) {
	spec := &p.template.Spec
	spec.HostNetwork, spec.Hostname, spec.HostnameOverride = true, "", nil
	if p.kind == kindDaemonSet || p.replicas > 1 { // replicas on one peer would want the same ports
		return
	}
	label := network{name: hostNetwork}.label()
	p.template.Labels[label] = "true"
	together := v1.WeightedPodAffinityTerm{Weight: 100, PodAffinityTerm: v1.PodAffinityTerm{
		TopologyKey: v1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{label: "true"}},
	}}
	spec.Affinity = cmp.Or(spec.Affinity, &v1.Affinity{})
	spec.Affinity.PodAffinity = &v1.PodAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []v1.WeightedPodAffinityTerm{together},
	}
}
