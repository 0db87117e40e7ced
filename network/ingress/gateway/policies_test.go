package gateway

import (
	"fmt"
	"testing"
)

func TestPolicies(t *testing.T) {
	policy := func(name, target, validation string) string {
		return fmt.Sprintf("kind: BackendTLSPolicy\nmetadata: {name: %s, namespace: shop}\nspec: {targetRefs: [{group: \"\", kind: Service, %s}], validation: {hostname: %s.example, %s}}", name, target, name, validation)
	}
	const ca, fine = `caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]`, "Accepted=True(Accepted) ResolvedRefs=True(ResolvedRefs)"
	for name, tt := range map[string]struct {
		policies []string
		says     []string // each of them, in turn
		holds    string   // the host name that is asked for
		refused  bool
	}{
		"none":           {},
		"of another":     {[]string{policy("a", "name: other", ca)}, []string{""}, "", false},
		"for all":        {[]string{policy("a", "name: web", ca)}, []string{fine}, "a.example", false},
		"for the port":   {[]string{policy("a", "name: web", ca), policy("b", "name: web, sectionName: http", ca)}, []string{fine, fine}, "b.example", false},
		"for others":     {[]string{policy("a", "name: web, sectionName: admin", ca)}, []string{""}, "", false},
		"two":            {[]string{policy("b", "name: web", ca), policy("a", "name: web", ca)}, []string{fine, "Accepted=False(Conflicted) ResolvedRefs=True(ResolvedRefs)"}, "a.example", false},
		"the machine's":  {[]string{policy("a", "name: web", "wellKnownCACertificates: System")}, []string{fine}, "a.example", false},
		"unknown":        {[]string{policy("a", "name: web", "wellKnownCACertificates: x.example/y")}, []string{"Accepted=False(Invalid) ResolvedRefs=True(ResolvedRefs)"}, "a.example", true},
		"no ConfigMap":   {[]string{policy("a", "name: web", `caCertificateRefs: [{group: "", kind: ConfigMap, name: none}]`)}, []string{"Accepted=False(NoValidCACertificate) ResolvedRefs=False(InvalidCACertificateRef)"}, "a.example", true},
		"something else": {[]string{policy("a", "name: web", `caCertificateRefs: [{group: "", kind: Secret, name: ca}]`)}, []string{"Accepted=False(NoValidCACertificate) ResolvedRefs=False(InvalidKind)"}, "a.example", true},
	} {
		t.Run(name, func(t *testing.T) {
			got := Resolve(world(t, append(tt.policies, edge, route(`{parentRefs: [{name: edge, namespace: infra}], rules: [{backendRefs: [{name: web, port: 80}]}]}`))...))
			tls := got.Rules[0].Backends[0].TLS
			if tls == nil {
				tls = &BackendTLS{}
			}
			if tls.Hostname != tt.holds || tls.Refused != tt.refused {
				t.Errorf("the backend is spoken to by %+v", tls)
			}
			for i, p := range got.Policies {
				says := ""
				for _, a := range p.Ancestors {
					says += said(a.Conditions)
				}
				if says != tt.says[i] {
					t.Errorf("%s says %s", p.Policy.Name, says)
				}
			}
		})
	}
}

func TestTLSListeners(t *testing.T) {
	got := Resolve(world(t, `
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: rookery
  listeners:
  - {name: pass, port: 443, protocol: TLS, hostname: a.example, tls: {mode: Passthrough}}
  - {name: end, port: 443, protocol: TLS, hostname: b.example, tls: {mode: Terminate, certificateRefs: [{name: cert}]}}
  - {name: web, port: 443, protocol: HTTPS, hostname: b.example, tls: {certificateRefs: [{name: cert}]}}
`, "kind: TLSRoute\nmetadata: {name: r, namespace: shop}\nspec: {parentRefs: [{name: edge}], hostnames: [a.example, b.example], rules: [{backendRefs: [{name: web, port: 80}]}]}"))
	if len(got.Rules) != 1 || got.Rules[0].Ends || got.Rules[0].Hosts[0] != "a.example" {
		t.Errorf("the rules are %+v", got.Rules)
	}
	for i, want := range []string{"NoConflicts", "HostnameConflict", "HostnameConflict"} {
		if l := got.Gateways[0].Status.Listeners[i]; l.Conditions[2].Reason != want {
			t.Errorf("%s says %s", l.Name, said(l.Conditions))
		}
	}
}
