package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// parent is a Gateway with one listener, for HTTP and gate.example.
func parent(allowed, more string) string {
	return "kind: Gateway\nmetadata: {name: edge, namespace: infra}\nspec: {gatewayClassName: rookery, " + allowed + " listeners: [{name: web, port: 80, protocol: HTTP, hostname: gate.example}" + more + "]}"
}

const letsAll = "allowedListeners: {namespaces: {from: All}},"

// set is a ListenerSet of the namespace shop for it. at orders them: 0 is the oldest.
func set(name string, at int, listeners string) string {
	return fmt.Sprintf("kind: ListenerSet\nmetadata: {name: %s, namespace: shop, creationTimestamp: \"2026-01-01T00:00:0%dZ\"}\nspec: {parentRef: {name: edge, namespace: infra}, listeners: [%s]}", name, at, listeners)
}

func TestAllowedListeners(t *testing.T) {
	const in = "Accepted=True(Accepted) Programmed=True(Programmed)"
	const out = "Accepted=False(NotAllowed) Programmed=False(NotAllowed)"
	for allowed, want := range map[string]string{
		"":                                    out,
		"allowedListeners: {},":               out,
		"allowedListeners: {namespaces: {}},": out,
		"allowedListeners: {namespaces: {from: None}},": out,
		"allowedListeners: {namespaces: {from: Same}},": out,
		letsAll: in,
		"allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {name: shop}}}},": in,
		"allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {name: bank}}}},": out,
		"allowedListeners: {namespaces: {from: Selector}},":                                        out,
	} {
		o := world(t, parent(allowed, ""), set("a", 0, "{name: a, port: 80, protocol: HTTP, hostname: a.example}"),
			"kind: HTTPRoute\nmetadata: {name: r, namespace: shop}\nspec: {parentRefs: [{kind: ListenerSet, name: a}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
		got := Resolve(o)
		if says := said(got.ListenerSets[0].Status.Conditions); says != want {
			t.Errorf("%q: it says %s, not %s", allowed, says, want)
		}
		attached, rules := int32(0), 0
		if want == in {
			attached, rules = 1, 1
		}
		if n := ptr.Deref(got.Gateways[0].Status.AttachedListenerSets, 0); n != attached || len(got.Rules) != rules {
			t.Errorf("%q: %d are attached, with the rules %v", allowed, n, got.Rules)
		}
	}
	own := strings.Replace(set("a", 0, "{name: a, port: 80, protocol: HTTP}"), "namespace: shop", "namespace: infra", 1)
	if says := said(Resolve(world(t, parent("allowedListeners: {namespaces: {from: Same}},", ""), own)).ListenerSets[0].Status.Conditions); says != in {
		t.Errorf("one of the same namespace says %s", says)
	}
}

// TestListenerPrecedence says of each listener of each set, the sets in the order in which they were made, what became of it.
func TestListenerPrecedence(t *testing.T) {
	for name, tt := range map[string]struct {
		own, first, second string
		want               string
	}{
		"nothing alike":          {"", "{name: a, port: 80, protocol: HTTP, hostname: a.example}", "{name: b, port: 80, protocol: HTTP, hostname: b.example}", "fine fine"},
		"the Gateway's name":     {"", "{name: a, port: 80, protocol: HTTP, hostname: gate.example}, {name: b, port: 80, protocol: HTTP}", "{name: b, port: 80, protocol: HTTP, hostname: b.example}", "HostnameConflict fine fine"},
		"the Gateway's port":     {"", "{name: a, port: 80, protocol: HTTPS, tls: {certificateRefs: [{name: c}]}}", "{name: b, port: 80, protocol: TCP}", "ProtocolConflict ProtocolConflict"},
		"an older one's name":    {"", "{name: a, port: 80, protocol: HTTP, hostname: a.example}", "{name: b, port: 80, protocol: HTTP, hostname: a.example}", "fine HostnameConflict"},
		"twice in one":           {"", "{name: a, port: 80, protocol: HTTP, hostname: a.example}, {name: b, port: 80, protocol: HTTP, hostname: a.example}", "{name: b, port: 80, protocol: HTTP, hostname: b.example}", "fine HostnameConflict fine"},
		"one that has lost":      {"", "{name: a, port: 80, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: c}]}}", "{name: b, port: 80, protocol: HTTP, hostname: a.example}", "ProtocolConflict fine"},
		"one without its Secret": {"", "{name: a, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: none}]}}", "{name: b, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: c}]}}", "Invalid HostnameConflict"},
		"TLS and HTTPS":          {"", "{name: a, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: c}]}}", "{name: b, port: 443, protocol: TLS, hostname: b.example, tls: {mode: Passthrough}}", "fine fine"},
		"what is not served":     {", {name: db, port: 443, protocol: TCP}", "{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: c}]}}", "{name: b, port: 80, protocol: UDP}", "fine Invalid"},
	} {
		// The older one comes last, as it may from the API.
		got := Resolve(world(t, parent(letsAll, tt.own), set("a", 1, tt.second), set("b", 0, tt.first)))
		slices.Reverse(got.ListenerSets)
		var have []string
		for _, s := range got.ListenerSets {
			works := 0
			for _, l := range s.Status.Listeners {
				says, reason := said(l.Conditions), l.Conditions[3].Reason
				conflict := strings.HasSuffix(reason, "Conflict")
				if reason == "Programmed" {
					reason, works = "fine", works+1
				}
				if have = append(have, reason); conflict != strings.Contains(says, "Conflicted=True("+reason+")") || conflict != strings.Contains(says, "Accepted=False("+reason+")") {
					t.Errorf("%s: the listener %s says %s", name, l.Name, says)
				}
			}
			want := "Accepted=True(Accepted) Programmed=True(Programmed)"
			if works == 0 {
				want = "Accepted=False(ListenersNotValid) Programmed=False(ListenersNotValid)"
			} else if works < len(s.Status.Listeners) {
				want = "Accepted=True(ListenersNotValid) Programmed=True(Programmed)"
			}
			if says := said(s.Status.Conditions); says != want {
				t.Errorf("%s: the ListenerSet %s says %s", name, s.Set.Name, says)
			}
		}
		if is := strings.Join(have, " "); is != tt.want {
			t.Errorf("%s: %s, not %s", name, is, tt.want)
		}
		if says := said(got.Gateways[0].Status.Conditions); tt.own == "" && says != "Accepted=True(Accepted) Programmed=True(Programmed)" {
			t.Errorf("%s: the Gateway says %s, which is no matter of its ListenerSets", name, says)
		}
	}
}

// TestListenerSetRoutes has the same listener name in a Gateway and in its ListenerSet.
func TestListenerSetRoutes(t *testing.T) {
	const fine = "Accepted=True(Accepted)"
	for name, tt := range map[string]struct{ namespace, parent, hosts, says string }{
		"the whole set":            {"shop", "{kind: ListenerSet, name: a}", "a.example b.example", fine},
		"one listener":             {"shop", "{kind: ListenerSet, name: a, sectionName: web}", "a.example", fine},
		"one port":                 {"shop", "{kind: ListenerSet, name: a, port: 81}", "", "Accepted=False(NoMatchingParent)"},
		"the Gateway":              {"infra", "{name: edge}", "gate.example", fine},
		"the Gateway's listener":   {"infra", "{name: edge, sectionName: web}", "gate.example", fine},
		"the set's by the Gateway": {"infra", "{name: edge, sectionName: more}", "", "Accepted=False(NoMatchingParent)"},
		"the Gateway's namespace":  {"infra", "{kind: ListenerSet, name: a, namespace: shop}", "", "Accepted=False(NotAllowedByListeners)"},
		"no such set":              {"shop", "{kind: ListenerSet, name: b}", "", ""},
	} {
		got := Resolve(world(t, parent(letsAll, ""), set("a", 0, "{name: web, port: 80, protocol: HTTP, hostname: a.example}, {name: more, port: 80, protocol: HTTP, hostname: b.example}"),
			"kind: HTTPRoute\nmetadata: {name: r, namespace: "+tt.namespace+"}\nspec: {parentRefs: ["+tt.parent+"], rules: [{backendRefs: [{name: web, port: 80}]}]}"))
		var hosts []string
		for _, r := range got.Rules {
			hosts = append(hosts, r.Hosts...)
		}
		says := ""
		for _, r := range got.Routes {
			says += said(r.Parents[0].Conditions[:1])
		}
		if strings.Join(hosts, " ") != tt.hosts || says != tt.says {
			t.Errorf("%s: %q, %s", name, hosts, says)
		}
	}
}

// TestListenerSetSecrets: grants for the Gateway are none for its ListenerSets.
func TestListenerSetSecrets(t *testing.T) {
	grant := func(kind, namespace string) string {
		return "kind: ReferenceGrant\nmetadata: {name: g, namespace: bank}\nspec: {from: [{group: gateway.networking.k8s.io, kind: " + kind + ", namespace: " + namespace + "}], to: [{group: \"\", kind: Secret}]}"
	}
	for _, tt := range []struct{ ref, grant, reason, secret string }{
		{"{name: c}", grant("Gateway", "infra"), "ResolvedRefs", "shop/c"},
		{"{name: c, namespace: bank}", grant("Gateway", "infra"), "RefNotPermitted", ""},
		{"{name: c, namespace: bank}", grant("Gateway", "shop"), "RefNotPermitted", ""},
		{"{name: c, namespace: bank}", grant("ListenerSet", "shop"), "ResolvedRefs", "bank/c"},
		{"{name: none}", grant("ListenerSet", "shop"), "InvalidCertificateRef", ""},
	} {
		got := Resolve(world(t, parent(letsAll, ""), set("a", 0, "{name: a, port: 443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: ["+tt.ref+"]}}"), tt.grant))
		secret := ""
		if s, ok := got.Certificates["a.example"]; ok {
			secret = s.Namespace + "/" + s.Name
		}
		if is := got.ListenerSets[0].Status.Listeners[0].Conditions[1]; is.Reason != tt.reason || secret != tt.secret {
			t.Errorf("%+v: %s %q, and the certificate %q is shown", tt, is.Reason, is.Message, secret)
		}
	}
}

// TestListenerSetParents: what a ListenerSet says when its Gateway is not there or does not work.
func TestListenerSetParents(t *testing.T) {
	listener := set("a", 0, "{name: a, port: 8000, protocol: HTTP, hostname: a.example}")
	for name, tt := range map[string]struct {
		gateway string
		front   Frontend
		want    string
	}{
		"no Gateway":   {"kind: none", Frontend{}, "Accepted=False(ParentNotAccepted) Programmed=False(ParentNotAccepted)"},
		"refused":      {strings.Replace(parent(letsAll, ""), "listeners:", "addresses: [{type: Hostname, value: a.example}], listeners:", 1), Frontend{}, "Accepted=False(ParentNotAccepted) Programmed=False(ParentNotProgrammed)"},
		"not let in":   {parent("", ""), Frontend{}, "Accepted=False(NotAllowed) Programmed=False(NotAllowed)"},
		"no address":   {parent(letsAll, ""), Frontend{Ports: map[int32]uint16{80: 30080, 8000: 30800}}, "Accepted=True(Accepted) Programmed=False(ParentNotProgrammed)"},
		"no port yet":  {parent(letsAll, ""), Frontend{Ports: map[int32]uint16{80: 30080}, Addresses: []string{"192.0.2.7"}}, "Accepted=True(Accepted) Programmed=False(Pending)"},
		"all is there": {parent(letsAll, ""), Frontend{Ports: map[int32]uint16{80: 30080, 8000: 30800}, Addresses: []string{"192.0.2.7"}}, "Accepted=True(Accepted) Programmed=True(Programmed)"},
	} {
		o := world(t, tt.gateway, listener)
		o.Frontend = func(m Merged) Frontend {
			if svc := Service(m); len(m.Sets) > 0 && !slices.ContainsFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == 8000 }) {
				t.Errorf("%s: the Service has the ports %v", name, svc.Spec.Ports)
			}
			tt.front.Open = func(port uint16) bool { return port != 0 }
			return tt.front
		}
		got := Resolve(o)
		if says := said(got.ListenerSets[0].Status.Conditions); says != tt.want {
			t.Errorf("%s: it says %s", name, says)
		}
		// The Gateway goes, which is told once.
		o.Gateways, o.ListenerSets[0].Status = nil, got.ListenerSets[0].Status
		if gone := Resolve(o).ListenerSets; len(gone) > 0 {
			o.ListenerSets[0].Status = gone[0].Status
		}
		if says := said(o.ListenerSets[0].Status.Conditions); !strings.HasPrefix(says, "Accepted=False(ParentNotAccepted)") {
			t.Errorf("%s: without the Gateway it says %s", name, says)
		}
		if again := Resolve(o).ListenerSets; len(again) != 0 {
			t.Errorf("%s: it is said again: %v", name, again)
		}
	}
}

func TestListenerSetOrders(t *testing.T) {
	const secured = "{name: a, port: 443, protocol: HTTPS, hostname: %s, tls: {certificateRefs: [{name: a}]}}"
	const programmed = "\nstatus: {conditions: [{type: Programmed, status: \"True\"}]}"
	asks := func(s string) string {
		return strings.Replace(s, "metadata: {", "metadata: {annotations: {ingress.rookery.io/acme: \"true\"}, ", 1)
	}
	for name, tt := range map[string]struct {
		gateway, set string
		want         string
	}{
		"asked for":           {parent(letsAll, "") + programmed, asks(set("a", 0, fmt.Sprintf(secured, "a.example"))), "ListenerSet shop/a shop/a a.example"},
		"by the Gateway":      {asks(parent(letsAll, "")) + programmed, set("a", 0, fmt.Sprintf(secured, "a.example")), ""},
		"not let in":          {parent("", "") + programmed, asks(set("a", 0, fmt.Sprintf(secured, "a.example"))), ""},
		"another's name":      {parent(letsAll, ", "+fmt.Sprintf(secured, "a.example")) + programmed, asks(set("a", 0, fmt.Sprintf(secured, "a.example"))), ""},
		"not reached":         {parent(letsAll, ""), asks(set("a", 0, fmt.Sprintf(secured, "a.example"))), ""},
		"by its own port 80":  {strings.Replace(parent(letsAll, ""), "port: 80", "port: 8080", 1) + programmed, asks(set("a", 0, fmt.Sprintf(secured, "a.example")+", {name: p, port: 80, protocol: HTTP}")) + programmed, "ListenerSet shop/a shop/a a.example"},
		"its port 80 is shut": {strings.Replace(parent(letsAll, ""), "port: 80", "port: 8080", 1) + programmed, asks(set("a", 0, fmt.Sprintf(secured, "a.example")+", {name: p, port: 80, protocol: HTTP}")), ""},
	} {
		o := world(t, tt.gateway, tt.set)
		var got []string
		for _, order := range Orders(Merge(o.Gateways, o.ListenerSets, o.Namespace)[0], true, nil) {
			got = append(got, fmt.Sprintf("%s %s/%s %s/%s %s%s", order.Of.Kind, order.Of.Namespace, order.Of.Name, order.Secret.Namespace, order.Secret.Name, order.Host, order.Why))
		}
		if is := strings.Join(got, ", "); is != tt.want {
			t.Errorf("%s: %q", name, is)
		}
	}
}
