package podoptions

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// What makes Docker's networks of labels, Services and NetworkPolicies.
const (
	// NetworkLabel and a network's name make the label of the pods that are on it. A network belongs to one namespace,
	// but all whose Namespace has that label share it. The roles edit and admin cannot label a Namespace.
	NetworkLabel = "network.rookery.io/"
	// NamesAnnotation is on a Service, and holds [Names] as JSON.
	NamesAnnotation = "rookery.io/names"
	// AllPortsAnnotation is "true" on a Service whose cluster IPs lead to its pods with every protocol and port, and to
	// pods that are not ready while none is.
	AllPortsAnnotation = "rookery.io/all-ports"
	// FixedAddressesAnnotation is on a Service, and lists addresses, separated by commas. For the pods of a Compose project
	// in its namespace, they lead to its pods with every protocol and port.
	FixedAddressesAnnotation = "rookery.io/fixed-addresses"
	// PeersOnlyAnnotation is "true" on a NetworkPolicy whose ingress rules without `from` admit only what comes from a
	// peer's own address in the pod network.
	PeersOnlyAnnotation = "rookery.io/peers-only"
)

// Networks returns the networks among the labels of a pod or a Namespace, sorted.
func Networks(labels map[string]string) (networks []string) {
	for key := range labels {
		if name, ok := strings.CutPrefix(key, NetworkLabel); ok {
			networks = append(networks, name)
		}
	}
	slices.Sort(networks)
	return networks
}

// Names are those under which pods with [Resolver.DNS] find a Service.
type Names struct {
	// Networks has the names on each network. Case does not matter in them.
	Networks map[string][]string `json:"networks"`
	// Direct makes them lead to the addresses of the pods, not to that of the Service.
	Direct bool `json:"direct,omitempty"`
}

// NamesOf reads the names among a Service's annotations: the zero value if there are none.
func NamesOf(annotations map[string]string) (Names, error) {
	var n Names
	text, found := annotations[NamesAnnotation]
	if !found {
		return n, nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&n); err != nil {
		return Names{}, fmt.Errorf(`%w; write it as {"networks": {"NETWORK": ["NAME"]}}`, err)
	}
	for _, network := range slices.Sorted(maps.Keys(n.Networks)) {
		for _, name := range append([]string{network}, n.Networks[network]...) {
			if !IsHostName(name) {
				return Names{}, fmt.Errorf("%q has other characters than letters, digits, '-', '_' and '.'", name)
			}
		}
	}
	return n, nil
}
