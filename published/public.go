package published

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// PublicAnnotation lists the peers, separated by commas, at whose public addresses a Service's published ports and
	// node ports answer. Other peers answer only at private addresses, because these ports bypass a machine's firewall.
	// Admission adds the annotation to every new Service with such ports. An older Service lacks it, and answers everywhere.
	PublicAnnotation = "rookery.io/publish-public"
	// AllPeers stands for every peer in [PublicAnnotation].
	AllPeers = "*"
)

// IsPublicOn reports whether a Service's node ports, and the ports that it publishes at all addresses, also answer at
// the peer's public addresses.
func IsPublicOn(svc *corev1.Service, peer string) bool {
	list, given := svc.Annotations[PublicAnnotation]
	peers := strings.Fields(strings.ReplaceAll(list, ",", " "))
	return !given || slices.Contains(peers, peer) || slices.Contains(peers, AllPeers)
}
