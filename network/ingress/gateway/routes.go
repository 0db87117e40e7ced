package gateway

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// route attaches a route to the listeners that it names. parents is nil if none of them is ours.
func (o Objects) route(r *Route, gateways map[Secret]*gateway) (rules []Rule, parents []gw.RouteParentStatus) {
	unsupported := r.unsupported()
	backends, resolved := o.backends(r)
	for _, ref := range r.Spec.ParentRefs {
		g, set := o.parent(r, ref, gateways)
		if g == nil {
			continue
		}
		accepted, to := o.attach(r, g, set, ref)
		to, taken := o.claimHosts(r, to)
		if taken != nil {
			accepted = condition(gw.RouteConditionAccepted, false, reasonHostTaken, taken.Error(), r.Generation)
		}
		for _, b := range backends {
			for _, p := range b.policies {
				p.ancestors[Secret{g.Namespace, g.Name}] = true
			}
		}
		if unsupported != "" {
			accepted, to = condition(gw.RouteConditionAccepted, false, gw.RouteReasonUnsupportedValue, unsupported, r.Generation), nil
		}
		for _, a := range to {
			if a.served() {
				rules = append(rules, r.rules(a, backends)...)
			}
		}
		var before []metav1.Condition
		if i := slices.IndexFunc(r.Status.Parents, func(p gw.RouteParentStatus) bool {
			return p.ControllerName == Controller && Same(p.ParentRef, ref)
		}); i >= 0 {
			before = r.Status.Parents[i].Conditions
		}
		parents = append(parents, gw.RouteParentStatus{ParentRef: ref, ControllerName: Controller, Conditions: Conditions(before, []metav1.Condition{accepted, resolved})})
	}
	return rules, parents
}

// parent is what a route names: a Gateway, or a ListenerSet with its Gateway. g is nil if it is none of ours.
func (o Objects) parent(r *Route, ref gw.ParentReference, gateways map[Secret]*gateway) (g *gateway, set *gw.ListenerSet) {
	if ptr.Deref(ref.Group, gw.GroupName) != gw.GroupName {
		return nil, nil
	}
	name := Secret{string(ptr.Deref(ref.Namespace, gw.Namespace(r.Namespace))), string(ref.Name)}
	switch ptr.Deref(ref.Kind, kindGateway) {
	case kindGateway:
		return gateways[name], nil
	case kindListenerSet:
		if i := slices.IndexFunc(o.ListenerSets, func(s *gw.ListenerSet) bool { return s.Namespace == name.Namespace && s.Name == name.Name }); i >= 0 {
			return gateways[ParentOf(o.ListenerSets[i])], o.ListenerSets[i]
		}
	}
	return nil, nil
}

// Same tells whether two references mean the same.
func Same(a, b gw.ParentReference) bool {
	return ptr.Equal(a.Group, b.Group) && ptr.Equal(a.Kind, b.Kind) && ptr.Equal(a.Namespace, b.Namespace) && a.Name == b.Name &&
		ptr.Equal(a.SectionName, b.SectionName) && ptr.Equal(a.Port, b.Port)
}

// attachment is a listener with the host names that a route has there.
type attachment struct {
	*listener
	hosts []string
}

// attach finds the listeners of a Gateway, or of one of its ListenerSets, that a route gets.
func (o Objects) attach(r *Route, g *gateway, set *gw.ListenerSet, ref gw.ParentReference) (metav1.Condition, []attachment) {
	var to []attachment
	named, taken := false, false
	for _, l := range g.of(set) {
		if ref.SectionName != nil && *ref.SectionName != l.Name || ref.Port != nil && *ref.Port != l.Port {
			continue
		}
		if named = true; !l.takes(o, r) {
			continue
		}
		taken = true
		if hosts := common(l.host(), r.Spec.Hostnames); len(hosts) > 0 {
			l.attached++
			to = append(to, attachment{l, hosts})
		}
	}
	refused := func(reason gw.RouteConditionReason, message string) metav1.Condition {
		return condition(gw.RouteConditionAccepted, false, reason, message, r.Generation)
	}
	switch {
	case set != nil && !slices.Contains(g.Sets, set):
		return refused(gw.RouteReasonNoMatchingParent, "the Gateway does not allow the ListenerSet: "+
			"see its spec.allowedListeners"), nil
	case !named && set != nil:
		return refused(gw.RouteReasonNoMatchingParent, "the ListenerSet has no such listener"), nil
	case !named:
		return refused(gw.RouteReasonNoMatchingParent, "the Gateway has no such listener"), nil
	case !taken:
		return refused(gw.RouteReasonNotAllowedByListeners, fmt.Sprintf("the listener's allowedRoutes do not allow "+
			"a %s of namespace %s", r.Kind, r.Namespace)), nil
	case len(to) == 0:
		return refused(gw.RouteReasonNoMatchingListenerHostname, "no host name of the route matches the listener's"), nil
	}
	return condition(gw.RouteConditionAccepted, true, gw.RouteReasonAccepted, "", r.Generation), to
}

// common are the host names that a listener and a route have both; "" is every name.
func common(listener string, route []gw.Hostname) (out []string) {
	if len(route) == 0 {
		return []string{listener}
	}
	for _, h := range route {
		switch host := strings.ToLower(string(h)); {
		case listener == "" || host == listener || covers(listener, host):
			out = append(out, host)
		case covers(host, listener):
			out = append(out, listener)
		}
	}
	return out
}

// covers tells whether a name with a wildcard has another one below it.
func covers(wildcard, host string) bool {
	parent, ok := strings.CutPrefix(wildcard, "*")
	return ok && strings.HasSuffix(strings.TrimPrefix(host, "*"), parent) && host != wildcard
}

func (r *Route) rules(a attachment, backends []backends) (out []Rule) {
	for i, spec := range r.Spec.Rules {
		matches := spec.Matches
		if len(matches) == 0 {
			matches = []gw.HTTPRouteMatch{{}}
		}
		for _, m := range matches {
			out = append(out, Rule{
				Route: r.Namespace + "/" + r.Name, Gateway: a.gateway.key(),
				Door: a.door, Listener: a.host(), Hosts: a.hosts, Plain: a.door != 0 || a.Protocol == gw.HTTPProtocolType, TLS: a.door != 0 || a.Protocol == gw.HTTPSProtocolType,
				Match: m, Filters: spec.Filters, Timeouts: ptr.Deref(spec.Timeouts, gw.HTTPRouteTimeouts{}), Backends: backends[i].to, Mirrors: backends[i].mirrors, Kind: r.Kind, Ends: a.terminates(),
			})
		}
	}
	return out
}

// unsupported says what of a route cannot be had. Then none of it is served: half of a route may let in whom the other half
// keeps out.
func (r *Route) unsupported() string {
	for i, rule := range r.Spec.Rules {
		if err := expressions(rule.Matches); err != nil {
			return fmt.Sprintf("rule %d: %v", i+1, err)
		}
		filters := slices.Clone(rule.Filters)
		for _, b := range rule.BackendRefs {
			filters = append(filters, b.Filters...)
		}
		for _, f := range filters {
			switch f.Type {
			case gw.HTTPRouteFilterRequestHeaderModifier, gw.HTTPRouteFilterResponseHeaderModifier, gw.HTTPRouteFilterRequestRedirect, gw.HTTPRouteFilterURLRewrite, gw.HTTPRouteFilterCORS:
			case gw.HTTPRouteFilterRequestMirror:
			default:
				return fmt.Sprintf("rule %d has the filter %s, which is not supported", i+1, f.Type)
			}
		}
		switch {
		case rule.Retry != nil:
			return fmt.Sprintf("rule %d has retry, which is not supported: "+
				"requests that reached no backend are retried anyway", i+1)
		case rule.SessionPersistence != nil:
			return fmt.Sprintf("rule %d has sessionPersistence, which is not supported: use sessionAffinity of the Service", i+1)
		}
	}
	return ""
}

// expressions finds one that cannot be read.
func expressions(all []gw.HTTPRouteMatch) error {
	var texts []string
	for _, m := range all {
		if m.Path != nil && ptr.Deref(m.Path.Type, "") == gw.PathMatchRegularExpression {
			texts = append(texts, ptr.Deref(m.Path.Value, ""))
		}
		for _, h := range m.Headers {
			if ptr.Deref(h.Type, "") == gw.HeaderMatchRegularExpression {
				texts = append(texts, h.Value)
			}
		}
		for _, q := range m.QueryParams {
			if ptr.Deref(q.Type, "") == gw.QueryParamMatchRegularExpression {
				texts = append(texts, q.Value)
			}
		}
	}
	for _, text := range texts {
		if _, err := regexp.Compile(text); err != nil {
			return err
		}
	}
	return nil
}

// backends are those of one rule.
type backends struct {
	to, mirrors []Backend
	policies    []*policy // for any of them
}

// backends are those of each rule, and the condition that says whether all can be had.
func (o Objects) backends(r *Route) (all []backends, resolved metav1.Condition) {
	resolved = condition(gw.RouteConditionResolvedRefs, true, gw.RouteReasonResolvedRefs, "", r.Generation)
	var of backends
	read := func(ref gw.BackendObjectReference, weight int, filters []gw.HTTPRouteFilter) Backend {
		b := Backend{Namespace: string(ptr.Deref(ref.Namespace, gw.Namespace(r.Namespace))), Service: string(ref.Name), Port: ptr.Deref(ref.Port, 0), Weight: weight, Filters: filters}
		if reason, message := o.missing(r, ref, b); reason != "" {
			b.Missing = true
			resolved = condition(gw.RouteConditionResolvedRefs, false, reason, message, r.Generation)
		} else {
			var policies []*policy
			policies, b.TLS = o.policies(b)
			of.policies = append(of.policies, policies...)
		}
		return b
	}
	for _, rule := range r.Spec.Rules {
		of = backends{}
		for _, ref := range rule.BackendRefs {
			if b := read(ref.BackendObjectReference, int(ptr.Deref(ref.Weight, 1)), ref.Filters); b.Weight > 0 {
				of.to = append(of.to, b)
			}
		}
		for _, f := range rule.Filters {
			if f.RequestMirror != nil {
				if b := read(f.RequestMirror.BackendRef, percent(f.RequestMirror), nil); !b.Missing {
					of.mirrors = append(of.mirrors, b)
				}
			}
		}
		all = append(all, of)
	}
	return all, resolved
}

func percent(m *gw.HTTPRequestMirrorFilter) int {
	if m.Fraction != nil {
		return int(100 * m.Fraction.Numerator / max(1, ptr.Deref(m.Fraction.Denominator, 100)))
	}
	return int(ptr.Deref(m.Percent, 100))
}

func (o Objects) missing(r *Route, ref gw.BackendObjectReference, b Backend) (reason gw.RouteConditionReason, message string) {
	if ptr.Deref(ref.Group, "") != "" || ptr.Deref(ref.Kind, "Service") != "Service" {
		return gw.RouteReasonInvalidKind, fmt.Sprintf("a backend must be a Service, not a %s", ptr.Deref(ref.Kind, ""))
	}
	if !o.granted(r.Kind, r.Namespace, "Service", Secret{b.Namespace, b.Service}) {
		return gw.RouteReasonRefNotPermitted, fmt.Sprintf("no ReferenceGrant in namespace %s lets this route use the Service %s", b.Namespace, b.Service)
	}
	svc := o.Service(b.Namespace, b.Service)
	if svc == nil {
		return gw.RouteReasonBackendNotFound, fmt.Sprintf("there is no Service %s/%s", b.Namespace, b.Service)
	}
	if !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == b.Port }) {
		return gw.RouteReasonBackendNotFound, fmt.Sprintf("the Service %s/%s has no port %d", b.Namespace, b.Service, b.Port)
	}
	return "", ""
}
