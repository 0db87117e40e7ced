package gateway

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// TestOwnAddress reads a Gateway whose Service has got as far as each case says.
func TestOwnAddress(t *testing.T) {
	manifest := func(spec string) string {
		return "kind: Gateway\nmetadata: {name: edge, namespace: infra, uid: u}\nspec: {gatewayClassName: rookery, " + spec + "listeners: [{name: a, port: 8000, protocol: HTTP, hostname: a.example}, {name: all, port: 8000, protocol: HTTP}, {name: db, port: 5432, protocol: UDP}]}"
	}
	given := func(change func(*corev1.Service)) func(*corev1.Service) *corev1.Service {
		return func(svc *corev1.Service) *corev1.Service {
			for i := range svc.Spec.Ports {
				svc.Spec.Ports[i].NodePort = 30000 + int32(i)
			}
			svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.7"}}
			if change != nil {
				change(svc)
			}
			return svc
		}
	}
	for name, tt := range map[string]struct {
		spec    string
		service func(*corev1.Service) *corev1.Service
		says    string
		rules   int
	}{
		"made":            {"", func(*corev1.Service) *corev1.Service { return nil }, "Accepted=True(ListenersNotValid) Programmed=False(AddressNotAssigned)", 0},
		"given":           {"", given(nil), "Accepted=True(ListenersNotValid) Programmed=True(Programmed)", 2},
		"asked for":       {"addresses: [{value: 192.0.2.7}], ", given(nil), "Accepted=True(ListenersNotValid) Programmed=True(Programmed)", 2},
		"any":             {"addresses: [{type: IPAddress}], ", given(nil), "Accepted=True(ListenersNotValid) Programmed=True(Programmed)", 2},
		"not to be had":   {"addresses: [{value: 192.0.2.8}], ", given(nil), "Accepted=True(ListenersNotValid) Programmed=False(AddressNotUsable)", 2},
		"no IP address":   {"addresses: [{type: Hostname, value: a.example}], ", given(nil), "Accepted=False(UnsupportedAddress) Programmed=False(Invalid)", 0},
		"parameters":      {"infrastructure: {parametersRef: {group: x.example, kind: X, name: x}}, ", given(nil), "Accepted=False(InvalidParameters) Programmed=False(Invalid)", 0},
		"somebody else's": {"", given(func(svc *corev1.Service) { svc.OwnerReferences = nil }), "Accepted=True(ListenersNotValid) Programmed=False(AddressNotAssigned)", 0},
	} {
		t.Run(name, func(t *testing.T) {
			o := world(t, manifest(tt.spec), "kind: HTTPRoute\nmetadata: {name: r, namespace: infra}\nspec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
			o.Frontend = func(g Merged) Frontend {
				svc := Service(g)
				if svc.Name != "edge-rookery" || len(svc.Spec.Ports) != 1 {
					t.Errorf("the Service is %+v", svc)
				}
				f := FrontendOf(g.Gateway, tt.service(svc))
				f.Open = func(port uint16) bool { return port != 0 }
				return f
			}
			got := Resolve(o)
			if says := said(got.Gateways[0].Status.Conditions); says != tt.says {
				t.Errorf("it says %s", says)
			}
			if len(got.Rules) != tt.rules {
				t.Errorf("there are the rules %v", got.Rules)
			}
			if tt.rules > 0 && (got.Doors[30000] == nil || got.Doors[30000].Port != 8000 || len(got.Doors[30000].Listeners) != 2 || got.Rules[0].Listener != "a.example") {
				t.Errorf("doors %+v, rules %+v", got.Doors[30000], got.Rules)
			}
		})
	}
}

func TestServiceOfLongName(t *testing.T) {
	g := &gw.Gateway{Spec: gw.GatewaySpec{GatewayClassName: "rookery", Listeners: []gw.Listener{{Port: 80, Protocol: gw.HTTPProtocolType}}}}
	for _, name := range []string{"shop.example.com", "1a", strings.Repeat("a", 80)} {
		g.Name = name
		if svc := Service(Merged{Gateway: g}); !strings.HasPrefix(svc.Name, "gateway-") || len(svc.Labels[gw.GatewayNameLabelKey]) > 63 {
			t.Errorf("%s has %s, %v", name, svc.Name, svc.Labels)
		}
	}
	g.Spec.Listeners[0].Protocol = gw.UDPProtocolType
	g.Spec.Addresses = []gw.GatewaySpecAddress{{Type: ptr.To(gw.IPAddressType)}}
	if svc := Service(Merged{Gateway: g}); svc != nil {
		t.Errorf("a Gateway that cannot be served has the Service %+v", svc)
	}
}
