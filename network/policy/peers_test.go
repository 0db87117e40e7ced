package policy

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestPeersAndTheirProxies(t *testing.T) {
	o := world(t, "{podSelector: {}, ingress: [{ports: [{port: 8080}]}]}")
	o.policies[0].Annotations = map[string]string{podoptions.PeersOnlyAnnotation: "true"}
	m, err := compile(o, self)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"10.42.2.1>10.42.1.2:8080/tcp":    true,
		"10.42.2.1>10.42.1.2:99/tcp":      false,
		"10.42.2.2>10.42.1.2:8080/tcp":    false,
		"192.168.77.1>10.42.1.2:8080/tcp": false,
		"10.42.2.254>10.42.1.2:99/tcp":    true, // a connection of another peer's proxy is not ended
	} {
		if got := m.allows(parse(text)); got != want {
			t.Errorf("%s is allowed: %v, want %v", text, got, want)
		}
	}
	want := []string{"ip saddr & 255.255.0.255 == 10.42.0.1 meta l4proto tcp th dport { 8080 } accept"}
	if got := m.rules().Chains["policy-ingress-shop/p0"].Rules; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPodsOnNetworksDropWhatTheyRefuse(t *testing.T) {
	for label, want := range map[string]string{"tier": "goto policy-refuse-ingress", podoptions.NetworkLabel + "n": "drop"} {
		o := world(t, "{podSelector: {}}")
		o.pods[0].Labels[label] = "true"
		m, err := compile(o, self)
		if err != nil {
			t.Fatal(err)
		}
		if rules := m.rules().Chains["policy-ingress-10.42.1.2"].Rules; rules[len(rules)-1] != want {
			t.Errorf("with the label %s the rules are %q, want %q last", label, rules, want)
		}
	}
}
