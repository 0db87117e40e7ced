package gateway

import (
	"regexp"

	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// FromGRPC returns the HTTPRoute that a GRPCRoute comes to: a call is a POST to /SERVICE/METHOD.
func FromGRPC(g *gw.GRPCRoute) *Route {
	out := &gw.HTTPRoute{ObjectMeta: g.ObjectMeta, Status: gw.HTTPRouteStatus{RouteStatus: g.Status.RouteStatus}}
	out.Spec.CommonRouteSpec, out.Spec.Hostnames = g.Spec.CommonRouteSpec, g.Spec.Hostnames
	for _, rule := range g.Spec.Rules {
		to := gw.HTTPRouteRule{Filters: filtersFromGRPC(rule.Filters), SessionPersistence: rule.SessionPersistence}
		for _, m := range rule.Matches {
			match := gw.HTTPRouteMatch{Path: pathFromGRPC(m.Method)}
			for _, h := range m.Headers {
				match.Headers = append(match.Headers, gw.HTTPHeaderMatch{Type: (*gw.HeaderMatchType)(h.Type), Name: gw.HTTPHeaderName(h.Name), Value: h.Value})
			}
			to.Matches = append(to.Matches, match)
		}
		for _, b := range rule.BackendRefs {
			to.BackendRefs = append(to.BackendRefs, gw.HTTPBackendRef{BackendRef: b.BackendRef, Filters: filtersFromGRPC(b.Filters)})
		}
		out.Spec.Rules = append(out.Spec.Rules, to)
	}
	return &Route{HTTPRoute: out, Kind: KindGRPCRoute}
}

func filtersFromGRPC(all []gw.GRPCRouteFilter) (out []gw.HTTPRouteFilter) {
	for _, f := range all {
		out = append(out, gw.HTTPRouteFilter{
			Type: gw.HTTPRouteFilterType(f.Type), RequestHeaderModifier: f.RequestHeaderModifier, ResponseHeaderModifier: f.ResponseHeaderModifier,
			RequestMirror: f.RequestMirror, ExtensionRef: f.ExtensionRef,
		})
	}
	return out
}

func pathFromGRPC(m *gw.GRPCMethodMatch) *gw.HTTPPathMatch {
	if m == nil || ptr.Deref(m.Service, "") == "" && ptr.Deref(m.Method, "") == "" {
		return nil
	}
	service, method := ptr.Deref(m.Service, ""), ptr.Deref(m.Method, "")
	if ptr.Deref(m.Type, gw.GRPCMethodMatchExact) == gw.GRPCMethodMatchRegularExpression {
		return path(gw.PathMatchRegularExpression, "/"+orElement(service)+"/"+orElement(method)+"$")
	}
	switch {
	case method == "":
		return path(gw.PathMatchPathPrefix, "/"+service)
	case service == "":
		return path(gw.PathMatchRegularExpression, "/[^/]+/"+regexp.QuoteMeta(method)+"$")
	}
	return path(gw.PathMatchExact, "/"+service+"/"+method)
}

// orElement stands for any element of a path where there is no expression.
func orElement(expression string) string {
	if expression == "" {
		return "[^/]+"
	}
	return "(?:" + expression + ")"
}

func path(kind gw.PathMatchType, value string) *gw.HTTPPathMatch {
	return &gw.HTTPPathMatch{Type: &kind, Value: &value}
}
