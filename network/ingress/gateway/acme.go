package gateway

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// AnnotationACME is "true" on an Ingress, Gateway or ListenerSet whose certificates are to be had by ACME.
const AnnotationACME = "ingress.rookery.io/acme"

// Order is a certificate that a listener asks for by ACME.
type Order struct {
	Of     corev1.ObjectReference // the Gateway or ListenerSet that has the listener
	Secret Secret                 // that is to hold it
	Host   string
	Why    string // it cannot be ordered; "": it can
	byDNS  bool
}

// Orders are those of a Gateway and its ListenerSets, one for each listener at which TLS ends. There is none before issuers, who
// ask at port 80, reach it. own: it has an address of its own.
// byDNS, which may be nil, selects the hosts that are proved by dns-01. These may be wildcards, and no issuer has to
// reach them.
func Orders(m Merged, own bool, byDNS func(host string) bool) (all []Order) {
	members, reached := m.members(), len(m.Status.Addresses) > 0
	asked := issuersAsk(members)
	if own {
		reached = m.answers(asked)
	}
	for _, l := range members {
		if l.set != nil && l.conflict.is() {
			continue // the host name is another's here
		}
		if order, ok := orderOf(m, l, !own || asked != nil, byDNS); ok && (reached || order.byDNS || order.Why != "") {
			all = append(all, order)
		}
	}
	return all
}

// issuersAsk returns the listener that issuers ask at an address of the Gateway's own; nil: there is none.
func issuersAsk(all []member) *member {
	if i := slices.IndexFunc(all, func(l member) bool {
		return l.Protocol == gw.HTTPProtocolType && l.Port == 80 && (l.set == nil || !l.conflict.is())
	}); i >= 0 {
		return &all[i]
	}
	return nil
}

// answers tells whether clients reach the listener that issuers ask.
func (m Merged) answers(l *member) bool {
	conditions := m.Status.Conditions
	if l != nil && l.set != nil {
		conditions = l.set.Status.Conditions
	}
	return meta.IsStatusConditionTrue(conditions, string(gw.GatewayConditionProgrammed))
}

// orderOf returns what a listener asks for, if it does. asked: there is a listener that issuers can ask.
func orderOf(m Merged, l member, asked bool, byDNS func(string) bool) (out Order, ok bool) {
	kind, owner := m.owner(l)
	if owner.GetAnnotations()[AnnotationACME] != "true" || protocolProblem(l.Listener) != "" || !terminates(l.Listener) {
		return out, false
	}
	out.Of = corev1.ObjectReference{Kind: string(kind), APIVersion: gw.GroupVersion.String(), Namespace: owner.GetNamespace(), Name: owner.GetName(), UID: owner.GetUID()}
	out.Secret.Namespace, out.Host = owner.GetNamespace(), strings.ToLower(string(ptr.Deref(l.Hostname, "")))
	if l.TLS != nil && len(l.TLS.CertificateRefs) > 0 {
		out.Secret.Name = string(l.TLS.CertificateRefs[0].Name)
	}
	switch {
	case out.Secret.Name == "" || out.Host == "":
		out.Why = fmt.Sprintf("the listener %s needs a hostname and certificateRefs", l.Name)
	case string(ptr.Deref(l.TLS.CertificateRefs[0].Namespace, gw.Namespace(owner.GetNamespace()))) != owner.GetNamespace():
		out.Why = fmt.Sprintf("the Secret of the listener %s is in another namespace", l.Name)
	case byDNS != nil && byDNS(out.Host):
		out.byDNS = true
	case strings.HasPrefix(out.Host, "*"):
		out.Why = NoWildcards
	case !asked:
		out.Why = "the challenge http-01 uses port 80: the Gateway needs a listener for HTTP there"
	}
	return out, true
}

// NoWildcards says why there are no certificates by ACME for them.
const NoWildcards = "a wildcard host needs the challenge dns-01, and ingress-acme-dns is not set for its domain"

// NoIssuer says why no certificate at all is ordered.
const NoIssuer = "no issuer is configured; run `rookery settings set ingress-acme=URL`"

// awaited says of a Secret that is not there what is known of its certificate by ACME; "": none is asked for.
func (o Objects) awaited(l *listener) string {
	switch order, ok := orderOf(l.gateway.Merged, l.member, l.gateway.asked, o.ByDNS); {
	case !ok:
		return ""
	case !o.ACME:
		return ", and no certificate by ACME: " + NoIssuer
	case order.Why != "":
		return ", and no certificate by ACME: " + order.Why
	default:
		return fmt.Sprintf(" yet: its certificate is asked for by ACME, and if that fails the %s's events say why", order.Of.Kind)
	}
}
