package gateway

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"
)

// world reads manifests. Every Service but "none" has port 80, every Secret but "none" holds a certificate.
func world(t *testing.T, manifests ...string) Objects {
	t.Helper()
	o := Objects{HTTP: 80, HTTPS: 443, Addresses: []string{"192.0.2.1"},
		Namespace: func(name string) map[string]string { return map[string]string{"name": name} },
		Service: func(namespace, name string) *corev1.Service {
			if name == "none" {
				return nil
			}
			return &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "http", Port: 80}}}}
		},
		Authorities: func(_, name string) (string, error) {
			if name == "none" {
				return "", errors.New("there is no ConfigMap none")
			}
			return "PEM of " + name, nil
		},
		Certificate: func(s Secret) error {
			if s.Name == "none" {
				return errors.New("there is no Secret none")
			}
			return nil
		},
	}
	for _, text := range strings.Split(strings.Join(manifests, "\n---\n"), "\n---\n") {
		var kind struct{ Kind string }
		read := func(to any) {
			if err := yaml.UnmarshalStrict([]byte(text), to); err != nil {
				t.Fatalf("%v in\n%s", err, text)
			}
		}
		if err := yaml.Unmarshal([]byte(text), &kind); err != nil {
			t.Fatal(err)
		}
		switch kind.Kind {
		case "Gateway":
			g := &gw.Gateway{}
			read(g)
			o.Gateways = append(o.Gateways, g)
		case "ListenerSet":
			l := &gw.ListenerSet{}
			read(l)
			o.ListenerSets = append(o.ListenerSets, l)
		case "HTTPRoute":
			r := &gw.HTTPRoute{}
			read(r)
			o.Routes = append(o.Routes, &Route{HTTPRoute: r, Kind: KindHTTPRoute})
		case "GRPCRoute":
			r := &gw.GRPCRoute{}
			read(r)
			o.Routes = append(o.Routes, FromGRPC(r))
		case "TLSRoute":
			r := &gw.TLSRoute{}
			read(r)
			o.Routes = append(o.Routes, FromTLS(r))
		case "BackendTLSPolicy":
			p := &gw.BackendTLSPolicy{}
			read(p)
			o.Policies = append(o.Policies, p)
		case "ReferenceGrant":
			g := &gw.ReferenceGrant{}
			read(g)
			o.Grants = append(o.Grants, g)
		}
	}
	return o
}

func (r Rule) String() string {
	at := "/"
	if p := r.Match.Path; p != nil {
		at = fmt.Sprintf("%s %s", ptr.Deref(p.Type, gw.PathMatchPathPrefix), ptr.Deref(p.Value, "/"))
	}
	text := fmt.Sprintf("%q %s plain %v tls %v ->", r.Hosts, at, r.Plain, r.TLS)
	for _, b := range r.Backends {
		text += fmt.Sprintf(" %s/%s:%d*%d", b.Namespace, b.Service, b.Port, b.Weight)
		if b.Missing {
			text += "(missing)"
		}
	}
	return text
}

func said(all []metav1.Condition) string {
	var out []string
	for _, c := range all {
		out = append(out, fmt.Sprintf("%s=%s(%s)", c.Type, c.Status, c.Reason))
	}
	return strings.Join(out, " ")
}

const edge = `
kind: Gateway
metadata: {name: edge, namespace: infra}
spec:
  gatewayClassName: rookery
  listeners:
  - {name: web, port: 80, protocol: HTTP, hostname: "*.example.com", allowedRoutes: {namespaces: {from: All}}}
  - {name: tls, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {name: shop}}}}}
`

func route(spec string) string {
	return "kind: HTTPRoute\nmetadata: {name: r, namespace: shop}\nspec: " + spec
}

func TestRoutes(t *testing.T) {
	const fine = "Accepted=True(Accepted) ResolvedRefs=True(ResolvedRefs)"
	for name, tt := range map[string]struct {
		manifest    string
		rules, says string
	}{
		"both listeners": {route(`{parentRefs: [{name: edge, namespace: infra}], hostnames: [a.example.com], rules: [{backendRefs: [{name: web, port: 80}]}]}`),
			`["a.example.com"] / plain true tls false -> shop/web:80*1
["a.example.com"] / plain false tls true -> shop/web:80*1`, fine},
		"one of them, all hosts": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{backendRefs: [{name: web, port: 80, weight: 9}, {name: new, port: 80}, {name: idle, port: 80, weight: 0}]}]}`),
			`["*.example.com"] / plain true tls false -> shop/web:80*9 shop/new:80*1`, fine},
		"another host":     {route(`{parentRefs: [{name: edge, namespace: infra, port: 80}], hostnames: [example.com], rules: [{}]}`), "", "Accepted=False(NoMatchingListenerHostname) ResolvedRefs=True(ResolvedRefs)"},
		"no such listener": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: x}], rules: [{}]}`), "", "Accepted=False(NoMatchingParent) ResolvedRefs=True(ResolvedRefs)"},
		"not let in":       {strings.Replace(route(`{parentRefs: [{name: edge, namespace: infra, sectionName: tls}], rules: [{}]}`), "shop", "attic", 1), "", "Accepted=False(NotAllowedByListeners) ResolvedRefs=True(ResolvedRefs)"},
		"a missing backend": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{matches: [{path: {type: Exact, value: /x}}], backendRefs: [{name: none, port: 80}, {name: web, port: 80}]}]}`),
			`["*.example.com"] Exact /x plain true tls false -> shop/none:80*1(missing) shop/web:80*1`, "Accepted=True(Accepted) ResolvedRefs=False(BackendNotFound)"},
		"a missing port":    {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{backendRefs: [{name: web, port: 81}]}]}`), `["*.example.com"] / plain true tls false -> shop/web:81*1(missing)`, "Accepted=True(Accepted) ResolvedRefs=False(BackendNotFound)"},
		"another namespace": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{backendRefs: [{name: web, namespace: bank, port: 80}]}]}`), `["*.example.com"] / plain true tls false -> bank/web:80*1(missing)`, "Accepted=True(Accepted) ResolvedRefs=False(RefNotPermitted)"},
		"with a grant": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{backendRefs: [{name: web, namespace: bank, port: 80}]}]}`) + `
---
kind: ReferenceGrant
metadata: {name: g, namespace: bank}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: "", kind: Service, name: web}]}`,
			`["*.example.com"] / plain true tls false -> bank/web:80*1`, fine},
		"no Service":        {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{backendRefs: [{name: web, kind: Bucket, port: 80}]}]}`), `["*.example.com"] / plain true tls false -> shop/web:80*1(missing)`, "Accepted=True(Accepted) ResolvedRefs=False(InvalidKind)"},
		"what there is not": {route(`{parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{filters: [{type: ExternalAuth}], backendRefs: [{name: web, port: 80}]}]}`), "", "Accepted=False(UnsupportedValue) ResolvedRefs=True(ResolvedRefs)"},
		"another's Gateway": {route(`{parentRefs: [{name: other}], rules: [{}]}`), "", ""},
		"gRPC": {`kind: GRPCRoute
metadata: {name: r, namespace: shop}
spec: {parentRefs: [{name: edge, namespace: infra, sectionName: web}], rules: [{matches: [{method: {service: a.B, method: C}}, {method: {method: C}}], backendRefs: [{name: web, port: 80}]}]}`,
			`["*.example.com"] Exact /a.B/C plain true tls false -> shop/web:80*1
["*.example.com"] RegularExpression /[^/]+/C$ plain true tls false -> shop/web:80*1`, fine},
	} {
		out := Resolve(world(t, edge, tt.manifest))
		var rules []string
		for _, r := range out.Rules {
			rules = append(rules, r.String())
		}
		if got := strings.Join(rules, "\n"); got != tt.rules {
			t.Errorf("%s: rules\n%s\nwant\n%s", name, got, tt.rules)
		}
		says := ""
		for _, r := range out.Routes {
			says += said(r.Parents[0].Conditions)
		}
		if says != tt.says {
			t.Errorf("%s: %s\nwant %s", name, says, tt.says)
		}
	}
}

func TestGateways(t *testing.T) {
	const fine = "Accepted=True(Accepted) ResolvedRefs=True(ResolvedRefs) Conflicted=False(NoConflicts) Programmed=True(Programmed)"
	for name, tt := range map[string]struct{ listeners, gateway, says string }{
		"plain":              {`{name: a, port: 80, protocol: HTTP}`, "Accepted=True(Accepted) Programmed=True(Programmed)", fine},
		"another port":       {`{name: a, port: 8080, protocol: HTTP}`, "Accepted=False(ListenersNotValid) Programmed=False(Invalid)", "Accepted=False(PortUnavailable) ResolvedRefs=True(ResolvedRefs) Conflicted=False(NoConflicts) Programmed=False(Invalid)"},
		"another protocol":   {`{name: a, port: 53, protocol: UDP}`, "Accepted=False(ListenersNotValid) Programmed=False(Invalid)", "Accepted=False(UnsupportedProtocol) ResolvedRefs=True(ResolvedRefs) Conflicted=False(NoConflicts) Programmed=False(Invalid)"},
		"no certificate":     {`{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: none}]}}`, "Accepted=False(ListenersNotValid) Programmed=False(Invalid)", "Accepted=True(Accepted) ResolvedRefs=False(InvalidCertificateRef) Conflicted=False(NoConflicts) Programmed=False(Invalid)"},
		"another's":          {`{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: c, namespace: bank}]}}`, "Accepted=False(ListenersNotValid) Programmed=False(Invalid)", "Accepted=True(Accepted) ResolvedRefs=False(RefNotPermitted) Conflicted=False(NoConflicts) Programmed=False(Invalid)"},
		"a kind of no route": {`{name: a, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: TCPRoute}]}}`, "Accepted=False(ListenersNotValid) Programmed=False(Invalid)", "Accepted=True(Accepted) ResolvedRefs=False(InvalidRouteKinds) Conflicted=False(NoConflicts) Programmed=False(Invalid)"},
		"twice the same":     {`{name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTP}, {name: c, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: c}]}}`, "Accepted=True(ListenersNotValid) Programmed=True(Programmed)", "Accepted=True(Accepted) ResolvedRefs=True(ResolvedRefs) Conflicted=True(HostnameConflict) Programmed=False(Invalid)"},
	} {
		out := Resolve(world(t, "kind: Gateway\nmetadata: {name: edge, namespace: infra}\nspec: {gatewayClassName: rookery, listeners: ["+tt.listeners+"]}"))
		status := out.Gateways[0].Status
		if got := said(status.Conditions); got != tt.gateway {
			t.Errorf("%s: the Gateway says %s\nwant %s", name, got, tt.gateway)
		}
		if got := said(status.Listeners[0].Conditions); got != tt.says {
			t.Errorf("%s: the listener says %s\nwant %s", name, got, tt.says)
		}
	}
}

// TestSharedHost has two Gateways with one host name at the addresses that they share, in either order.
func TestSharedHost(t *testing.T) {
	one := func(name, at string) string {
		return "kind: Gateway\nmetadata: {name: " + name + ", namespace: infra, creationTimestamp: \"" + at + "\"}\nspec: {gatewayClassName: rookery, listeners: [{name: a, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: of-" + name + "}]}}]}"
	}
	o := world(t, one("young", "2026-01-02T00:00:00Z"), one("zold", "2026-01-01T00:00:00Z"))
	for range 2 {
		if got := Resolve(o).Certificates["a.example"]; got.Name != "of-zold" {
			t.Errorf("the certificate %s is shown", got.Name)
		}
		slices.Reverse(o.Gateways)
	}
}

// TestClients reads what a Gateway wants of the certificates of clients, with an address of its own and without.
func TestClients(t *testing.T) {
	const unresolved = "Accepted=False(NoValidCACertificate) ResolvedRefs=False(%s) Conflicted=False(NoConflicts) Programmed=False(Invalid)"
	ref := func(text string) string { return "default: {validation: {caCertificateRefs: [" + text + "]}}" }
	for name, tt := range map[string]struct {
		frontend, says string
		clients        *Clients
	}{
		"one authority":     {ref(`{group: "", kind: ConfigMap, name: ca}`), "", &Clients{Authorities: "PEM of ca"}},
		"of another port":   {`default: {}, perPort: [{port: 8443, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]`, "", nil},
		"of this port":      {`default: {}, perPort: [{port: 443, tls: {validation: {mode: AllowInsecureFallback, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]`, "", &Clients{Authorities: "PEM of ca", Insecure: true}},
		"no ConfigMap":      {ref(`{group: "", kind: Service, name: ca}`), fmt.Sprintf(unresolved, "InvalidCACertificateKind"), nil},
		"a missing one":     {ref(`{group: "", kind: ConfigMap, name: none}`), fmt.Sprintf(unresolved, "InvalidCACertificateRef"), nil},
		"another namespace": {ref(`{group: "", kind: ConfigMap, name: ca, namespace: bank}`), fmt.Sprintf(unresolved, "RefNotPermitted"), nil},
	} {
		o := world(t, "kind: Gateway\nmetadata: {name: edge, namespace: infra}\nspec: {gatewayClassName: rookery, tls: {frontend: {"+tt.frontend+"}}, listeners: [{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: c}]}}]}")
		if shared := Resolve(o).Gateways[0].Status.Listeners[0]; (tt.clients != nil || tt.says != "") && !strings.HasPrefix(said(shared.Conditions), "Accepted=False(UnsupportedValue)") {
			t.Errorf("%s: at the peers' addresses it says %s", name, said(shared.Conditions))
		}
		o.Frontend = func(Merged) Frontend {
			return Frontend{Service: "infra/edge", Addresses: []string{"192.0.2.7"}, Ports: map[int32]uint16{443: 30443}, Open: func(uint16) bool { return true }}
		}
		got := Resolve(o)
		says := said(got.Gateways[0].Status.Listeners[0].Conditions)
		if tt.says != "" {
			if says != tt.says || len(got.Doors) != 0 {
				t.Errorf("%s: it says %s, and there are the doors %v", name, says, got.Doors)
			}
			continue
		}
		if d := got.Doors[30443]; d == nil || !ptr.Equal(d.Clients, tt.clients) {
			t.Errorf("%s: it says %s, and the door is %+v", name, says, d)
		}
		if insecure := strings.Contains(said(got.Gateways[0].Status.Conditions), "InsecureFrontendValidationMode=True"); insecure != (tt.clients != nil && tt.clients.Insecure) {
			t.Errorf("%s: the Gateway says %s", name, said(got.Gateways[0].Status.Conditions))
		}
	}
}

func TestCommonHosts(t *testing.T) {
	for _, tt := range []struct{ listener, route, want string }{
		{"", "", ""},
		{"a.example", "", "a.example"},
		{"", "a.example", "a.example"},
		{"*.example", "a.example b.a.example example other", "a.example b.a.example"},
		{"a.example", "*.example", "a.example"},
		{"*.example", "*.a.example", "*.a.example"},
		{"*.a.example", "*.example", "*.a.example"},
		{"a.example", "b.example", ""},
	} {
		var hosts []gw.Hostname
		for _, h := range strings.Fields(tt.route) {
			hosts = append(hosts, gw.Hostname(h))
		}
		if got := common(tt.listener, hosts); !slices.Equal(got, strings.Fields(tt.want)) && !(tt.want == "" && len(got) == 1 && got[0] == "") {
			t.Errorf("%q and %q: %q", tt.listener, tt.route, got)
		}
	}
}
