package status

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/published"
)

// publishedPorts are the clashes of published ports with other objects, which admission has only warned of or could
// not see. Each peer tells of those with its programs itself.
func (c comparison) publishedPorts() (all []adminwire.Problem) {
	for _, s := range c.Services {
		if !published.Is(s) || s.DeletionTimestamp != nil {
			continue
		}
		ports, err := published.Of(s)
		if err != nil {
			what := "publishes nothing: " + err.Error()
			all = append(all, c.about("Service", s, adminwire.Problem{
				ID: "published", What: what, Redacted: what,
				Do: "correct the annotation: " + command("edit service", s),
			}))
			continue
		}
		if lost := c.lostPorts(s, ports, false); lost != "" {
			all = append(all, c.about("Service", s, adminwire.Problem{
				ID: "published", Early: adminwire.Hidden, Patience: settleTime,
				What: lost, Redacted: c.lostPorts(s, ports, true), Do: "give one of the two another port",
			}))
		}
		if port, ok := c.ingressPort(ports); ok {
			all = append(all, c.about("Service", s, adminwire.Problem{
				ID: "ingress", Patience: settleTime,
				What: fmt.Sprintf("publishes %s, so no Ingress or Gateway is served there", port),
				Do: "give it an Ingress or another port; or change ingress-http and ingress-https. If it is your own Traefik, " +
					"`rookery compose up` in the projects behind it says how it serves them",
			}))
		}
	}
	return all
}

// lostPorts says which of the Service's ports something else gets; "": none. With redact, it names no object of
// another namespace.
func (c comparison) lostPorts(s *corev1.Service, ports []published.Port, redact bool) string {
	var lost []string
	check := func(theirs []published.Port, format, kind string, holder metav1.Object) {
		for _, port := range theirs {
			if both, clash := port.OverlapAny(ports); clash {
				name := kind + " " + holder.GetNamespace() + "/" + holder.GetName()
				if redact && holder.GetNamespace() != s.Namespace {
					name = "a " + kind + " of another namespace"
				}
				lost = append(lost, both.String()+fmt.Sprintf(format, name))
				return
			}
		}
	}
	for _, other := range c.Services {
		check(published.NodePorts(other), ", a node port of %s", "Service", other)
		if published.Precedence(other, s) < 0 {
			theirs, _ := published.Of(other) // with an error it has none
			check(theirs, ", which %s has published before", "Service", other)
		}
	}
	for _, pod := range c.Pods {
		if pod.Spec.NodeName != "" && !pod.Spec.HostNetwork { // else it is a program of its machine
			check(published.HostPorts(pod), " of "+pod.Spec.NodeName+", a hostPort of %s", "pod", pod)
		}
	}
	if len(lost) == 0 {
		return ""
	}
	slices.Sort(lost)
	return "does not answer at " + strings.Join(lost, "; ")
}

// ingressPort is one of the ports at which a peer would serve Ingresses.
func (c comparison) ingressPort(ports []published.Port) (published.Port, bool) {
	for _, node := range c.Nodes {
		for _, text := range c.IngressPorts(node) {
			if number, err := strconv.ParseUint(text, 10, 16); err == nil {
				if both, clash := published.One(corev1.ProtocolTCP, int32(number)).OverlapAny(ports); clash {
					return both, true
				}
			}
		}
	}
	return published.Port{}, false
}
