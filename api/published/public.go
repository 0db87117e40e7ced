package published

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// PublicAnnotation lists the peers, separated by commas, at whose public addresses a Service's published ports and
	// node ports answer, or a pod's host ports. Other peers answer only at private addresses, because these ports bypass
	// a machine's firewall. Admission adds the annotation to every new Service and pod template with such ports. An older
	// one lacks it, and answers everywhere.
	PublicAnnotation = "rookery.io/publish-public"
	// AllPeers stands for every peer in [PublicAnnotation].
	AllPeers = "*"
)

// IsPublicOn reports whether the ports that a Service or a pod has at all addresses of a peer also answer at its public
// addresses.
func IsPublicOn(o metav1.Object, peer string) bool {
	list, given := o.GetAnnotations()[PublicAnnotation]
	peers := strings.Fields(strings.ReplaceAll(list, ",", " "))
	return !given || slices.Contains(peers, peer) || slices.Contains(peers, AllPeers)
}
