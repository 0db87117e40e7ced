package ingress

import (
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// certificate is one to be had by ACME: for all hosts of the objects that name its Secret. One for each of them in turn would
// be ordered for ever.
type certificate struct {
	certRef
	hosts []string
	of    []corev1.ObjectReference
}

func (c *certificate) key() types.NamespacedName {
	return types.NamespacedName{Namespace: c.namespace, Name: c.name}
}

// certificateOrder is what an object asks for by ACME.
type certificateOrder struct {
	of    corev1.ObjectReference
	to    certRef
	hosts []string
	why   string // it cannot be had; "": it can
}

// orderedBy are the certificates that Ingresses and Gateways ask for. own: these have addresses of their own.
// byDNS tells which hosts are proved by dns-01.
func orderedBy(ingresses []*networkingv1.Ingress, gateways []gateway.Merged, own bool, byDNS func(string) bool) (all []certificateOrder) {
	for _, ing := range ingresses {
		if ing.Annotations[annotationACME] != "true" {
			continue
		}
		if len(ing.Spec.TLS) == 0 {
			all = append(all, certificateOrder{of: referenceTo(ing), why: "spec.tls needs hosts and a secretName"})
		}
		for _, t := range ing.Spec.TLS {
			order := certificateOrder{of: referenceTo(ing), to: certRef{ing.Namespace, t.SecretName}, hosts: t.Hosts}
			switch {
			case t.SecretName == "" || len(t.Hosts) == 0:
				order.why = "spec.tls needs hosts and a secretName"
			case slices.ContainsFunc(t.Hosts, func(h string) bool { return strings.HasPrefix(h, "*") && !byDNS(h) }):
				order.why = gateway.NoWildcards
			}
			all = append(all, order)
		}
	}
	for _, g := range gateways {
		for _, o := range gateway.Orders(g, own, byDNS) {
			all = append(all, certificateOrder{of: o.Of, to: certRef{o.Secret.Namespace, o.Secret.Name}, hosts: []string{o.Host}, why: o.Why})
		}
	}
	return all
}

// allowed makes an order of each host, and refuses those that are another namespace's: whoever can read the Secret
// has the key. A Secret waits while it is not known of all its hosts whose they are, so that one order does for them.
func allowed(all []certificateOrder, certify func(namespace, host string) error) (out []certificateOrder) {
	pending := map[certRef]bool{}
	for _, order := range all {
		if order.why != "" {
			out = append(out, order)
			continue
		}
		for _, host := range order.hosts {
			one := certificateOrder{of: order.of, to: order.to, hosts: []string{host}}
			switch err := certify(order.to.namespace, host); {
			case errors.Is(err, hosts.ErrPending):
				pending[order.to] = true
			case err != nil:
				one.why = err.Error()
			}
			out = append(out, one)
		}
	}
	return slices.DeleteFunc(out, func(o certificateOrder) bool { return o.why == "" && pending[o.to] })
}

// certificatesOf puts orders for one Secret together, and those aside that cannot be had.
func certificatesOf(all []certificateOrder) (wanted []*certificate, not []certificateOrder) {
	by := map[certRef]*certificate{}
	for _, order := range all {
		if order.why != "" {
			not = append(not, order)
			continue
		}
		c := by[order.to]
		if c == nil {
			c = &certificate{certRef: order.to}
			by[order.to], wanted = c, append(wanted, c)
		}
		c.hosts = append(c.hosts, order.hosts...)
		if !slices.Contains(c.of, order.of) {
			c.of = append(c.of, order.of)
		}
	}
	for _, c := range wanted {
		slices.Sort(c.hosts)
		c.hosts = slices.Compact(c.hosts)
	}
	return wanted, not
}
