package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/private"
)

// ChoosesItsAddresses is false for a Service with published ports or node ports that predates
// [published.PublicAnnotation].
func ChoosesItsAddresses(s *corev1.Service) bool {
	return !published.Is(s) && !hasNodePorts(s) || metav1.HasAnnotation(s.ObjectMeta, published.PublicAnnotation)
}

func hasNodePorts(s *corev1.Service) bool {
	return slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return p.NodePort != 0 })
}

// answersAt reports whether a Service that does not choose its addresses admits every client at an address of a peer.
func answersAt(s *corev1.Service, a netip.Addr) bool {
	family := corev1.IPv6Protocol
	if a.Is4() {
		family = corev1.IPv4Protocol
	}
	if !slices.Contains(s.Spec.IPFamilies, family) {
		return false
	}
	ports, _ := published.Of(s) // with an error it has none
	return hasNodePorts(s) || len(ports) > 0 && ports[0].Everywhere() && len(published.SourceRanges(s)) == 0 &&
		(!ports[0].Addr.IsValid() || ports[0].Addr.Is4() == a.Is4())
}

// PublicPorts reports the Services that answer at one of the peer's addresses that is public, only because they predate
// [published.PublicAnnotation].
func PublicPorts(self string, addresses []netip.Addr, services []*corev1.Service) (all []adminwire.Problem) {
	for _, s := range slices.SortedFunc(slices.Values(services), published.Precedence) {
		i := slices.IndexFunc(addresses, func(a netip.Addr) bool { return private.IsPublic(a) && answersAt(s, a) })
		if i < 0 || ChoosesItsAddresses(s) {
			continue
		}
		annotate := fmt.Sprintf("rookery -n %s annotate service %s %s", s.Namespace, s.Name, published.PublicAnnotation)
		problem := adminwire.OnPeer(self, "public/"+s.Namespace+"/"+s.Name, adminwire.Warning,
			fmt.Sprintf("Service %s/%s is open to the Internet at %s, whatever the machine's firewall says",
				s.Namespace, s.Name, addresses[i]),
			fmt.Sprintf("close it with `%[1]s=`, or keep it open with `%[1]s=%[2]s` (in a Compose file: "+
				"x-rookery: {public: [%[2]s]})", annotate, self))
		problem.Object = objectOf("Service", s)
		all = append(all, problem)
	}
	return all
}

// HasUnchosenHostPorts reports whether a pod has host ports at all addresses, and predates [published.PublicAnnotation].
func HasUnchosenHostPorts(pod *corev1.Pod) bool {
	everywhere := func(p corev1.ContainerPort) bool {
		return p.HostPort != 0 && slices.Contains([]string{"", "0.0.0.0", "::"}, p.HostIP)
	}
	return !pod.Spec.HostNetwork && !podutil.IsPodTerminal(pod) && !metav1.HasAnnotation(pod.ObjectMeta, published.PublicAnnotation) &&
		slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return slices.ContainsFunc(c.Ports, everywhere) })
}

// PublicHostPorts is [PublicPorts] for the peer's pods that [HasUnchosenHostPorts].
func PublicHostPorts(self string, addresses []netip.Addr, pods []*corev1.Pod) (all []adminwire.Problem) {
	for _, pod := range pods {
		i := slices.IndexFunc(addresses, func(a netip.Addr) bool {
			return private.IsPublic(a) && slices.ContainsFunc(pod.Status.PodIPs, func(ip corev1.PodIP) bool {
				return strings.Contains(ip.IP, ":") != a.Is4()
			})
		})
		if i >= 0 {
			all = append(all, adminwire.OnPeer(self, "public/"+pod.Namespace+"/"+pod.Name, adminwire.Warning,
				fmt.Sprintf("the host ports of pod %s/%s are open to the Internet at %s, whatever the machine's firewall says",
					pod.Namespace, pod.Name, addresses[i]),
				fmt.Sprintf(`give its template the annotation %s: "" to close them, or %q to keep them open`, published.PublicAnnotation, self)))
		}
	}
	return all
}
