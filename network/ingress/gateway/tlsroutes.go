package gateway

import gw "sigs.k8s.io/gateway-api/apis/v1"

// FromTLS returns the HTTPRoute that a TLSRoute comes to: one without matches, for all that a connection carries.
func FromTLS(t *gw.TLSRoute) *Route {
	out := &gw.HTTPRoute{ObjectMeta: t.ObjectMeta, Status: gw.HTTPRouteStatus{RouteStatus: t.Status.RouteStatus}}
	out.Spec.CommonRouteSpec, out.Spec.Hostnames = t.Spec.CommonRouteSpec, t.Spec.Hostnames
	for _, rule := range t.Spec.Rules {
		to := gw.HTTPRouteRule{}
		for _, b := range rule.BackendRefs {
			to.BackendRefs = append(to.BackendRefs, gw.HTTPBackendRef{BackendRef: b})
		}
		out.Spec.Rules = append(out.Spec.Rules, to)
	}
	return &Route{HTTPRoute: out, Kind: KindTLSRoute}
}
