package translate

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
)

// publishedPorts are those of the plan, as docker ps shows them.
func publishedPorts(o outcome) string {
	o.t.Helper()
	var all []string
	for _, svc := range objectsOf[*v1.Service](o) {
		ports, err := published.Of(svc)
		if err != nil {
			o.t.Fatal(err)
		}
		for i, port := range ports {
			all = append(all, fmt.Sprintf("%s->%d", port, svc.Spec.Ports[i].TargetPort.IntVal))
		}
	}
	return strings.Join(all, " ")
}

func withPorts(ports string) string { return "services: {web: {image: x, ports: [" + ports + "]}}" }

// siteWithHolders has the peers a, b and c with IPv4, at 192.0.2.1 to .3. The holders are on b.
func siteWithHolders(holders ...published.Holder) compose.Site {
	site := threePeers()
	site.Ports = map[string]published.Machine{}
	for i, peer := range site.Peers {
		m := published.Machine{
			Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})},
			Ingress:   []published.Port{published.One("", 80), published.One("", 443)},
		}
		if peer == "b" {
			m.Holders = holders
		}
		site.Ports[peer] = m
	}
	return site
}

func TestPortsArePublished(t *testing.T) {
	for ports, want := range map[string]string{
		`"2283:2283", "53:53/udp", "53:53"`:                "53/tcp->53 2283/tcp->2283 53/udp->53",
		`"127.0.0.1:5432:5432", "80:8080"`:                 "80/tcp->8080 127.0.0.1:5432/tcp->5432",
		`"0.0.0.0:80:80", "[::]:80:80"`:                    "0.0.0.0:80/tcp->80 [::]:80/tcp->80",
		`"8080-8081:80-81", "8082:80"`:                     "8080/tcp->80 8081/tcp->81 8082/tcp->80",
		`"50000-52000:50000-52000/udp", "52002:52002/udp"`: "50000-52000/udp->50000 52002/udp->52002",
		`"65500-65535:65500-65535"`:                        "65500-65535/tcp->65500",
		`"8000-8010:80", "8000:81"`:                        "8000/tcp->81 8001/tcp->80",
		`{target: 80, published: 32400, mode: host}`:       "32400/tcp->80",
	} {
		o := translated(t, withPorts(ports))
		if got := publishedPorts(o); got != want {
			t.Errorf("%s: got %s, want %s", ports, got, want)
		}
		o.wantQuiet()
	}
}

func TestPortsArePublicOnlyWhereTheUserAsked(t *testing.T) {
	const unset = "unset"
	for _, c := range []struct{ local, gateway, extension, want string }{
		{"a", "", "", "a"},
		{"a", "b", "", "b"}, // the first `up` ran there
		{"", "", "", unset},
		{"a", "", "public: [b, c]", "b,c"},
		{"", "", `public: "*"`, "*"},
		{"a", "", "public: []", ""},
	} {
		site := siteWithHolders()
		site.Local, site.Gateway = c.local, c.gateway
		o := translatedAt(t, site, `services: {web: {image: x, ports: ["0.0.0.0:81:80"], x-rookery: {`+c.extension+`}}}`)
		got := unset
		for _, svc := range objectsOf[*v1.Service](o) {
			if peers, set := svc.Annotations[published.PublicAnnotation]; set {
				got = peers
			}
		}
		if got != c.want {
			t.Errorf("%+v: public on %q", c, got)
		}
		if o.wantQuiet(); c.want == "a" {
			o.wantFinding(compose.Note, "services.web.ports", "closed at the public addresses of b, c")
		}
	}
}

func TestALaterUpOnAPeerOpensNoPort(t *testing.T) {
	site := siteWithHolders()
	site.Local = ""
	site.Services = objectsOf[*v1.Service](translatedAt(t, site, withPorts(`"81:80"`)))
	for _, svc := range site.Services {
		if published.Is(svc) {
			svc.Annotations[published.PublicAnnotation] = "" // as admission does
		}
	}
	site.Local = "a"
	later := objectOf[*v1.Service](translatedAt(t, site, withPorts(`"81:80"`)), "web-ports")
	if peers := later.Annotations[published.PublicAnnotation]; peers != "" {
		t.Errorf("the port is public on %q", peers)
	}
}

func TestAFreePortStaysUnlessAnotherHasIt(t *testing.T) {
	chosen := func(holders ...published.Holder) published.Port {
		o := translatedAt(t, siteWithHolders(holders...), withPorts("80"))
		o.wantQuiet()
		return published.One("", objectOf[*v1.Service](o, "web-ports").Spec.Ports[0].Port)
	}
	first := chosen()
	if again := chosen(published.Holder{Port: first, Namespace: "app", Service: "web-ports"}); again != first || first.First < 61000 {
		t.Errorf("the first up chose %s, and the second %s", first, again)
	}
	if chosen(published.Holder{Port: first, Namespace: "other", Service: "x"}) == first {
		t.Errorf("%s is chosen though another project has it", first)
	}
}

func TestPortsThatCannotBeHad(t *testing.T) {
	program := func(name string, protocol v1.Protocol, addr string, number int32) published.Holder {
		port := published.One(protocol, number)
		port.Addr, _ = netip.ParseAddr(addr)
		return published.Holder{Port: port, Program: name}
	}
	site := siteWithHolders(
		program("sshd", "TCP", "", 22), program("postgres", "TCP", "127.0.0.1", 5432), program("rookery", "TCP", "", 6443),
		program("systemd-resolve", "UDP", "127.0.0.53", 53), program("avahi-daemon", "UDP", "", 50005),
		program("docker-proxy", "TCP", "", 2283),
		program("late", "TCP", "", 9000), published.Holder{Port: published.One("", 9000), Namespace: "app", Service: "web-ports"},
		published.Holder{Port: published.One("", 8080), Namespace: "shop", Service: "web-ports"},
	)
	const none = compose.Severity(-1)
	for _, c := range []struct {
		ports    string
		severity compose.Severity
		text     string
	}{
		{`"22:22"`, compose.Refusal, `22/tcp is in use by sshd on b, which keeps it: stop that there; or publish another one, such as "8022:22"`},
		{`"5432:5432"`, compose.Refusal, "127.0.0.1:5432/tcp is in use by postgres"},
		{`"2283:80"`, compose.Refusal, "rookery compose adopt"},
		{`"6443:443"`, compose.Refusal, "Rookery's own"},
		{`"8080:80"`, compose.Refusal, "Service web-ports of the namespace shop"},
		{`"50005:50005/udp"`, compose.Refusal, "avahi-daemon"},
		{`"81:80", "127.0.0.1:81:81"`, compose.Refusal, "also published by the service web"},
		{`"192.0.2.9:81:80"`, compose.Refusal, "no peer has the address"},
		{`"10000-12000:20000-22000"`, compose.Refusal, "too many"},
		{`{target: 80, published: "http"}`, compose.Refusal, "neither a port"},
		{`{target: 80, published: "81", protocol: quic}`, compose.Refusal, "none of tcp"},
		{`"9000:80"`, compose.Warning, "in use by late"},
		{`"[::1]:81:80"`, compose.Warning, "no addresses of that IP family"},
		{`"192.0.2.2:5432:5432"`, compose.Note, "only on b"},
		{`"53:53/udp", "22:22/udp", "50000-50100:50000-50100/udp"`, none, ""},
	} {
		t.Run(c.ports, func(t *testing.T) {
			o := translatedAt(t, site, withPorts(c.ports))
			if c.severity != none {
				o.wantFinding(c.severity, "services.web.ports", c.text)
			}
			if c.severity <= compose.Note {
				o.wantQuiet()
			}
		})
	}
}

func TestPortsOfOtherNetworkModes(t *testing.T) {
	o := translated(t, `services:
  host: {image: x, network_mode: host, ports: ["80:80"]}
  vpn: {image: x, ports: ["8080:8080"]}
  vpn-ports: {image: x, network_mode: none, ports: ["81:81"]}
  inside: {image: x, network_mode: "service:vpn", ports: ["8081:8081"]}
  db: {image: x, networks: [back], ports: ["5432:5432"]}
networks: {back: {internal: true}}`)
	o.wantFinding(compose.Warning, "services.db.ports", "internal networks")
	if got := admits(o, "vpn-ports", networkingv1.PolicyTypeIngress); got != "" {
		t.Errorf("a service on no network is reached at %s", got)
	}
	o.wantFinding(compose.Warning, "services.host.ports", "network_mode: host")
	o.wantFinding(compose.Warning, "services.vpn-ports.ports", "network_mode: none")
	if got := publishedPorts(o); got != "8080/tcp->8080 8081/tcp->8081" {
		t.Errorf("published: %s", got)
	}
	for _, svc := range objectsOf[*v1.Service](o) {
		if published.Is(svc) && (svc.Name == "vpn-ports" || svc.Spec.Selector[compose.ServiceLabel] != "vpn") {
			t.Errorf("the Service %s selects %v", svc.Name, svc.Spec.Selector)
		}
	}
}

func TestAProgramWithASocketForEachFamilyIsToldOnce(t *testing.T) {
	both, v4 := published.One("", 22), published.One("", 22)
	v4.Addr = netip.IPv4Unspecified()
	site := siteWithHolders(published.Holder{Port: both, Program: "sshd"}, published.Holder{Port: v4, Program: "sshd"})
	site.Local = "" // no note about the other peers' public addresses
	if got := translatedAt(t, site, withPorts(`"22:22"`)).Findings; len(got) != 1 {
		t.Errorf("findings: %v", got)
	}
}

func TestPortsAtAnAddressOfOnePeerDoNotSurviveIt(t *testing.T) {
	site := threePeers()
	site.Ports = map[string]published.Machine{"a": {Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}}
	o := translatedAt(t, site, `services: {dns: {image: x, ports: ["192.0.2.1:53:53", "192.0.2.1:53:53/udp", "127.0.0.1:81:80"]}}`)
	if len(o.Ties) != 1 {
		t.Errorf("ties: %q", o.Ties)
	}
}
