package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// gateway is one with what became of its listeners.
type gateway struct {
	Merged
	front     *Frontend // nil: it has the peers' addresses
	asked     bool      // issuers of certificates can ask it
	refused   refusal   // as a whole; the zero value: it is not
	listeners []*listener
}

// listener is one of a Gateway or of its ListenerSets. A reason says what is wrong with it in that respect; "": nothing is.
type listener struct {
	member
	gateway  *gateway
	door     uint16 // the peers' port for it; 0: it is one that all share, or there is none yet
	kinds    []gw.RouteGroupKind
	secret   Secret   // of its first certificate
	asks     *Clients // nil: they show no certificates
	attached int32
	partly   bool // it serves the kinds of routes that there are, and others are asked for

	accepted, resolved wrong
}

type wrong struct {
	reason  gw.ListenerConditionReason
	message string
}

func (w wrong) is() bool { return w.reason != "" }

// works tells whether nothing is wrong with it.
func (l *listener) works() bool {
	resolved := !l.resolved.is() || l.partly && l.resolved.reason == gw.ListenerReasonInvalidRouteKinds
	return l.gateway.refused == (refusal{}) && !l.accepted.is() && resolved && !l.conflict.is()
}

// served tells whether requests come to it.
func (l *listener) served() bool { return l.works() && (l.door != 0 || l.gateway.front == nil) }

func (l *listener) host() string { return string(ptr.Deref(l.Hostname, "")) }

func (o Objects) gateway(g Merged) *gateway {
	out := &gateway{Merged: g}
	if o.Frontend != nil {
		out.front = ptr.To(o.Frontend(g))
	}
	out.refused = refusalOf(g.Gateway)
	members := g.members()
	out.asked = out.front == nil || issuersAsk(members) != nil
	for _, m := range members {
		l := &listener{member: m, gateway: out}
		if why := protocolProblem(m.Listener); why != "" {
			l.accepted = wrong{gw.ListenerReasonUnsupportedProtocol, why}
		} else if l.secure() && g.Spec.TLS != nil && g.Spec.TLS.Backend != nil {
			l.accepted = wrong{gw.ListenerReasonUnsupportedValue, "spec.tls.backend: " +
				"client certificates for backends are not supported"}
		} else if out.front != nil {
			l.door = out.front.Ports[l.Port]
		} else {
			l.accepted = o.sharedPort(l)
		}
		l.routeKinds()
		if l.terminates() && !l.accepted.is() {
			o.certificate(l)
			o.clients(l)
		}
		out.listeners = append(out.listeners, l)
	}
	return out
}

// refusal is what of a Gateway cannot be had, and is no matter of a single listener.
type refusal struct {
	reason  gw.GatewayConditionReason
	message string
}

func refusalOf(g *gw.Gateway) refusal {
	for _, a := range g.Spec.Addresses {
		if kind := ptr.Deref(a.Type, gw.IPAddressType); kind != gw.IPAddressType {
			return refusal{gw.GatewayReasonUnsupportedAddress, fmt.Sprintf("spec.addresses: only the type %s is supported, not %s",
				gw.IPAddressType, kind)}
		}
	}
	if i := g.Spec.Infrastructure; i != nil && i.ParametersRef != nil {
		return refusal{gw.GatewayReasonInvalidParameters, "spec.infrastructure.parametersRef: " +
			"parameters are not supported; remove it"}
	}
	return refusal{}
}

// protocolProblem says why a listener is of no use whatever its port; "": it is.
func protocolProblem(l gw.Listener) string {
	switch l.Protocol {
	case gw.HTTPProtocolType, gw.HTTPSProtocolType, gw.TLSProtocolType:
		return ""
	}
	return fmt.Sprintf("only HTTP, HTTPS and TLS are supported, not %s: use a Service of type LoadBalancer", l.Protocol)
}

// secure tells whether clients speak TLS.
func (l *listener) secure() bool { return l.Protocol != gw.HTTPProtocolType }

// terminates tells whether TLS ends at the peer.
func (l *listener) terminates() bool { return terminates(l.Listener) }

func terminates(l gw.Listener) bool {
	return l.Protocol != gw.HTTPProtocolType && (l.TLS == nil || ptr.Deref(l.TLS.Mode, gw.TLSModeTerminate) == gw.TLSModeTerminate)
}

// sharedPort says why peers do not serve a listener at their own addresses.
func (o Objects) sharedPort(l *listener) wrong {
	port := o.HTTP
	if l.secure() {
		port = o.HTTPS
	}
	switch {
	case port == 0:
		return wrong{gw.ListenerReasonPortUnavailable, fmt.Sprintf("peers serve no %s: see ingress-http and ingress-https in their configuration", l.Protocol)}
	case port != l.Port:
		return wrong{gw.ListenerReasonPortUnavailable, fmt.Sprintf("peers serve %s at port %d; with load-balancer-addresses in their configuration each Gateway has an address and ports of its own", l.Protocol, port)}
	}
	return wrong{}
}

// routeKinds finds out which kinds of routes the listener takes.
func (l *listener) routeKinds() {
	group := gw.Group(gw.GroupName)
	ours := []gw.RouteGroupKind{{Group: &group, Kind: KindHTTPRoute}, {Group: &group, Kind: KindGRPCRoute}}
	switch {
	case l.Protocol == gw.TLSProtocolType:
		ours = []gw.RouteGroupKind{{Group: &group, Kind: KindTLSRoute}}
	case protocolProblem(l.Listener) != "":
		ours = []gw.RouteGroupKind{}
	}
	if l.AllowedRoutes == nil || len(l.AllowedRoutes.Kinds) == 0 {
		l.kinds = ours
		return
	}
	l.kinds = []gw.RouteGroupKind{}
	for _, k := range l.AllowedRoutes.Kinds {
		if ptr.Deref(k.Group, group) != group || !slices.ContainsFunc(ours, func(o gw.RouteGroupKind) bool { return o.Kind == k.Kind }) {
			l.resolved = wrong{gw.ListenerReasonInvalidRouteKinds, fmt.Sprintf("a listener for %s has no %s", l.Protocol, k.Kind)}
			continue
		}
		l.kinds = append(l.kinds, gw.RouteGroupKind{Group: &group, Kind: k.Kind})
	}
	l.partly = len(l.kinds) > 0
}

func (o Objects) certificate(l *listener) {
	if l.TLS == nil || len(l.TLS.CertificateRefs) == 0 {
		l.resolved = wrong{gw.ListenerReasonInvalidCertificateRef, "it names no certificate"}
		return
	}
	kind, owner := l.gateway.owner(l.member)
	for i, ref := range l.TLS.CertificateRefs {
		secret := Secret{string(ptr.Deref(ref.Namespace, gw.Namespace(owner.GetNamespace()))), string(ref.Name)}
		switch {
		case ptr.Deref(ref.Group, "") != "" || ptr.Deref(ref.Kind, "Secret") != "Secret":
			l.resolved = wrong{gw.ListenerReasonInvalidCertificateRef, fmt.Sprintf("a certificate must be in a Secret, not in a %s",
				ptr.Deref(ref.Kind, ""))}
		case !o.granted(kind, owner.GetNamespace(), "Secret", secret):
			l.resolved = wrong{gw.ListenerReasonRefNotPermitted, fmt.Sprintf("no ReferenceGrant in namespace %s lets this %s use the Secret %s", secret.Namespace, kind, secret.Name)}
		default:
			if err := o.Certificate(secret); errors.Is(err, ErrNoSecret) && i == 0 {
				l.resolved = wrong{gw.ListenerReasonInvalidCertificateRef, err.Error() + o.awaited(l)}
			} else if err != nil {
				l.resolved = wrong{gw.ListenerReasonInvalidCertificateRef, err.Error()}
			}
		}
		if i == 0 {
			l.secret = secret
		}
	}
}

// takes tells whether the listener lets a route of this kind and namespace attach itself.
func (l *listener) takes(o Objects, r *Route) bool {
	if !slices.ContainsFunc(l.kinds, func(k gw.RouteGroupKind) bool { return k.Kind == r.Kind }) {
		return false
	}
	from, selector := gw.NamespacesFromSame, (*metav1.LabelSelector)(nil)
	if l.AllowedRoutes != nil && l.AllowedRoutes.Namespaces != nil {
		from, selector = ptr.Deref(l.AllowedRoutes.Namespaces.From, from), l.AllowedRoutes.Namespaces.Selector
	}
	_, owner := l.gateway.owner(l.member)
	return selects(from, selector, owner.GetNamespace(), r.Namespace, o.Namespace)
}

// of are the listeners of a ListenerSet; nil: the Gateway's own.
func (g *gateway) of(set *gw.ListenerSet) (out []*listener) {
	for _, l := range g.listeners {
		if l.set == set {
			out = append(out, l)
		}
	}
	return out
}

// working is how many of them work.
func working(all []*listener) (n int) {
	for _, l := range all {
		if l.works() {
			n++
		}
	}
	return n
}

// opened tells whether a peer has the ports open of those that work.
func (g *gateway) opened(all []*listener) bool {
	return g.front == nil || !slices.ContainsFunc(all, func(l *listener) bool { return l.works() && !g.front.Open(l.door) })
}

func (g *gateway) addresses(o Objects) []string {
	if g.front != nil {
		return g.front.Addresses
	}
	return o.Addresses
}

func (g *gateway) isProgrammed(o Objects) bool {
	reason, _ := g.programmed(o)
	return reason == gw.GatewayReasonProgrammed
}

// status is that of the Gateway. Listeners of its ListenerSets serve to have it accepted, but what is wrong with them is told at
// the ListenerSets alone.
func (g *gateway) status(o Objects) gw.GatewayStatus {
	out, own := gw.GatewayStatus{AttachedListenerSets: g.attachedSets()}, g.of(nil)
	for _, a := range g.addresses(o) {
		out.Addresses = append(out.Addresses, gw.GatewayStatusAddress{Type: new(gw.IPAddressType), Value: a})
	}
	for _, l := range own {
		out.Listeners = append(out.Listeners, l.status())
	}
	accepted, message := gw.GatewayReasonAccepted, ""
	if working(own) < len(own) {
		accepted, message = gw.GatewayReasonListenersNotValid, "some listeners have problems: their own conditions say which"
	}
	if g.refused != (refusal{}) {
		accepted, message = g.refused.reason, g.refused.message
	}
	programmed, what := g.programmed(o)
	now := []metav1.Condition{
		condition(gw.GatewayConditionAccepted, working(g.listeners) > 0, accepted, message, g.Generation),
		condition(gw.GatewayConditionProgrammed, programmed == gw.GatewayReasonProgrammed, programmed, what, g.Generation),
	}
	if g.insecure() {
		now = append(now, condition(gw.GatewayConditionInsecureFrontendValidationMode, true, gw.GatewayReasonConfigurationChanged,
			"clients are accepted even without a valid certificate",
			g.Generation))
	}
	out.Conditions = Conditions(g.Status.Conditions, now)
	return out
}

// programmed says whether clients reach the Gateway, and if not, why.
func (g *gateway) programmed(o Objects) (reason gw.GatewayConditionReason, message string) {
	addresses := g.addresses(o)
	if working(g.listeners) == 0 {
		return gw.GatewayReasonInvalid, "no listener can be served"
	}
	if g.front != nil && g.front.Foreign {
		return gw.GatewayReasonAddressNotAssigned, fmt.Sprintf("the Service %s, through which the Gateway would get an "+
			"address, does not belong to this Gateway: delete it or rename the Gateway", g.front.Service)
	}
	for _, a := range wantedAddresses(g.Gateway) {
		switch {
		case slices.Contains(addresses, a):
		case g.front == nil:
			return gw.GatewayReasonAddressNotUsable, fmt.Sprintf("the address %s is not served by any peer", a)
		default:
			return gw.GatewayReasonAddressNotUsable, fmt.Sprintf("the Gateway does not have the address %s: "+
				"the events of the Service %s say why. Only one entry of spec.addresses is supported, "+
				"and it must be in the peers' load-balancer-addresses", a, g.front.Service)
		}
	}
	switch {
	case len(addresses) == 0 && g.front == nil:
		return gw.GatewayReasonAddressNotAssigned, "no peer serves HTTP yet"
	case len(addresses) == 0:
		return gw.GatewayReasonAddressNotAssigned, fmt.Sprintf("the Service %s has no address yet: its events say why", g.front.Service)
	case !g.opened(g.of(nil)):
		return gw.GatewayReasonNoResources, "no peer has opened the ports yet"
	}
	return gw.GatewayReasonProgrammed, ""
}

func (l *listener) status() gw.ListenerStatus {
	accepted, programmed := l.accepted, gw.ListenerReasonProgrammed
	switch {
	case l.set != nil && l.conflict.is():
		accepted, programmed = l.conflict, l.conflict.reason
	case !l.works():
		programmed = gw.ListenerReasonInvalid
	case !l.served():
		programmed = gw.ListenerReasonPending // it has no port yet
	}
	_, owner := l.gateway.owner(l.member)
	generation := owner.GetGeneration()
	return gw.ListenerStatus{Name: l.Name, SupportedKinds: l.kinds, AttachedRoutes: l.attached, Conditions: Conditions(l.before(), []metav1.Condition{
		condition(gw.ListenerConditionAccepted, !accepted.is(), cmp.Or(accepted.reason, gw.ListenerReasonAccepted), accepted.message, generation),
		condition(gw.ListenerConditionResolvedRefs, !l.resolved.is(), cmp.Or(l.resolved.reason, gw.ListenerReasonResolvedRefs), l.resolved.message, generation),
		condition(gw.ListenerConditionConflicted, l.conflict.is(), cmp.Or(l.conflict.reason, gw.ListenerReasonNoConflicts), l.conflict.message, generation),
		condition(gw.ListenerConditionProgrammed, l.served(), programmed, "", generation),
	})}
}

// before are the conditions that it has.
func (l *listener) before() []metav1.Condition {
	if l.set != nil {
		if i := slices.IndexFunc(l.set.Status.Listeners, func(s gw.ListenerEntryStatus) bool { return s.Name == l.Name }); i >= 0 {
			return l.set.Status.Listeners[i].Conditions
		}
		return nil
	}
	if i := slices.IndexFunc(l.gateway.Status.Listeners, func(s gw.ListenerStatus) bool { return s.Name == l.Name }); i >= 0 {
		return l.gateway.Status.Listeners[i].Conditions
	}
	return nil
}
