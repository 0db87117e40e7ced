// Package gateway reads the objects of the Gateway API: it says where requests go, and what the status of each object
// is. Everything here is a pure function. Package ingress serves the rules beside those of Ingresses, in one table, and
// writes the status.
package gateway

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

const (
	// Controller is the spec.controllerName of GatewayClasses that are ours.
	Controller = "rookery.io/gateway"
	// Class is the GatewayClass that there is from the start.
	Class = "rookery"

	kindGateway, kindListenerSet = "Gateway", "ListenerSet"

	// The kinds of routes.
	KindHTTPRoute, KindGRPCRoute, KindTLSRoute = "HTTPRoute", "GRPCRoute", "TLSRoute"
)

// Objects are what there is. Route kinds other than HTTPRoute are converted before: see [FromGRPC] and [FromTLS].
type Objects struct {
	Gateways []*gw.Gateway // of our classes
	// ListenerSets are those of Gateways, and those whose Gateway does not exist.
	ListenerSets []*gw.ListenerSet
	Routes       []*Route
	Grants       []*gw.ReferenceGrant
	Policies     []*gw.BackendTLSPolicy
	// Authorities returns the CA certificates, in PEM, of a ConfigMap.
	Authorities func(namespace, name string) (string, error)
	// Namespace returns the labels of a Namespace.
	Namespace func(name string) map[string]string
	// Service returns nil if there is none.
	Service func(namespace, name string) *corev1.Service
	// Certificate says why a Secret is none, with ErrNoSecret if it is not there; nil: it is one.
	Certificate func(Secret) error
	ACME        bool // there is an issuer for the Gateways that ask for it
	// ByDNS tells the hosts that are proved to it by dns-01. nil: none is.
	ByDNS func(host string) bool
	// Frontend says where a Gateway with an address of its own is reached; nil: all share those of the peers.
	Frontend    func(Merged) Frontend
	HTTP, HTTPS int32    // the ports that peers serve for all; 0: none
	Addresses   []string // at which they do
	// Holders say who has which host at those ports; nil: everybody.
	Holders *hosts.Holders

	policy []*policy // what Policies come to
	claims *Claims   // of the result
}

// Route is an HTTPRoute, or what another kind comes to as one.
type Route struct {
	*gw.HTTPRoute
	Kind gw.Kind // that it was
}

// ErrNoSecret is that of a Secret that does not exist.
var ErrNoSecret = errors.New("there is no Secret")

// Secret names one.
type Secret struct{ Namespace, Name string }

// Result is what the objects come to.
type Result struct {
	Rules []Rule // those of older routes first
	// Certificates are shown for host names, "" for all and "*.example.com" for those below.
	// Where several Gateways have one, it is that of the oldest.
	Certificates map[string]Secret
	Doors        map[uint16]*Door // of Gateways with addresses of their own, by the peers' port
	Gateways     []GatewayStatus
	ListenerSets []ListenerSetStatus
	Routes       []RouteStatus
	Policies     []PolicyStatus
	Claims       Claims
}

// GatewayStatus is what a Gateway's status is to be.
type GatewayStatus struct {
	Gateway *gw.Gateway
	Service string // through which it has an address of its own, NAMESPACE/NAME; "": it has the peers'
	Status  gw.GatewayStatus
}

// RouteStatus is what our part of a route's status is to be.
type RouteStatus struct {
	Route   *Route
	Parents []gw.RouteParentStatus
}

// Rule leads requests to backends.
type Rule struct {
	Route      string   // NAMESPACE/NAME
	Gateway    string   // NAMESPACE/NAME
	Door       uint16   // through which requests come; 0: through the ports that all share
	Listener   string   // its host name, if there is a door
	Hosts      []string // "": any; "*.example.com": those below
	Plain, TLS bool     // whether it is for requests without and with TLS
	Match      gw.HTTPRouteMatch
	Filters    []gw.HTTPRouteFilter
	Timeouts   gw.HTTPRouteTimeouts
	Backends   []Backend // none has the weight 0
	// Mirrors get a copy of the requests. Their weight is the part of those, in percent.
	Mirrors []Backend
	Kind    gw.Kind // of the route
	// Ends: of a TLSRoute, that TLS ends at the peer. Else the backend gets it as it comes.
	Ends bool
}

// Backend gets a part of the requests of a rule.
type Backend struct {
	Namespace, Service string
	Port               int32
	Weight             int
	Filters            []gw.HTTPRouteFilter
	TLS                *BackendTLS // nil: as the Service's port says
	// Missing: there is no such thing, or it may not be used. Its part of the requests is answered with 500.
	Missing bool
}

// Resolve says what the objects come to.
func Resolve(o Objects) Result {
	out := Result{Certificates: map[string]Secret{}, Doors: map[uint16]*Door{}, Claims: Claims{Shown: map[string]hosts.Claim{}}}
	o.claims = &out.Claims
	o.policy = o.readPolicies()
	o.Gateways = slices.SortedFunc(slices.Values(o.Gateways), older)
	all := map[Secret]*gateway{} // by their names
	for _, g := range Merge(o.Gateways, o.ListenerSets, o.Namespace) {
		all[Secret{g.Namespace, g.Name}] = o.gateway(g)
	}
	for _, r := range slices.SortedFunc(slices.Values(o.Routes), older) {
		rules, parents := o.route(r, all)
		out.Rules = append(out.Rules, rules...)
		if parents != nil || slices.ContainsFunc(r.Status.Parents, func(p gw.RouteParentStatus) bool { return p.ControllerName == Controller }) { // else it is none of ours
			out.Routes = append(out.Routes, RouteStatus{r, parents})
		}
	}
	for _, g := range o.Gateways {
		state := all[Secret{g.Namespace, g.Name}]
		o.showCertificates(state, out.Certificates)
		state.doors(out.Doors)
		out.Gateways = append(out.Gateways, GatewayStatus{g, state.service(), state.status(o)})
	}
	out.ListenerSets = o.setStatuses(all)
	for _, p := range o.policy {
		out.Policies = append(out.Policies, p.status())
	}
	return out
}

// older is the order in which objects go first.
func older[T metav1.Object](a, b T) int {
	return cmp.Or(a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time), strings.Compare(a.GetNamespace(), b.GetNamespace()), strings.Compare(a.GetName(), b.GetName()))
}

// granted tells whether a reference from a kind of one namespace to an object of another is allowed.
func (o Objects) granted(fromKind gw.Kind, fromNamespace string, toKind gw.Kind, to Secret) bool {
	if fromNamespace == to.Namespace {
		return true
	}
	for _, grant := range o.Grants {
		if grant.Namespace != to.Namespace {
			continue
		}
		from := slices.ContainsFunc(grant.Spec.From, func(f gw.ReferenceGrantFrom) bool {
			return f.Group == gw.GroupName && f.Kind == fromKind && string(f.Namespace) == fromNamespace
		})
		if from && slices.ContainsFunc(grant.Spec.To, func(t gw.ReferenceGrantTo) bool {
			return t.Group == corev1.GroupName && t.Kind == toKind && (t.Name == nil || string(*t.Name) == to.Name)
		}) {
			return true
		}
	}
	return false
}

// Conditions puts new conditions over those that an object has, with the times of those that say nothing new.
func Conditions(before, now []metav1.Condition) []metav1.Condition {
	out := slices.Clone(now)
	for i := range out {
		c := &out[i]
		c.LastTransitionTime = metav1.Now()
		if j := slices.IndexFunc(before, func(b metav1.Condition) bool { return b.Type == c.Type && b.Status == c.Status }); j >= 0 {
			c.LastTransitionTime = before[j].LastTransitionTime
		}
	}
	return out
}

func condition[T, R ~string](kind T, ok bool, reason R, message string, generation int64) metav1.Condition {
	status := metav1.ConditionFalse
	if ok {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{Type: string(kind), Status: status, Reason: string(reason), Message: message, ObservedGeneration: generation}
}
