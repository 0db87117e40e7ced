package translate

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const networked = `
services:
  web:
    image: web
    networks: [front, back, proxy]
    ports: ["80:8080", "5000-5020:5000-5020/udp", "8081", "127.0.0.1:9000:9000"]
    links: ["my_db:Database"]
    dns: [9.9.9.9, ""]
    dns_search: Corp.example
    dns_opt: ["ndots:2", use-vc]
    domainname: example.org
    extra_hosts: ["host.docker.internal:host-gateway", "a my_b=[fd00::1]"]
  helper: {image: helper, network_mode: "service:web"}
  my_db:
    image: db
    container_name: DB_1
    networks: {back: {aliases: [db.local]}}
  worker:
    image: worker
    networks: {front: {use_service_name_alias: false}}
    deploy: {replicas: 2, endpoint_mode: dnsrr}
  offline: {image: offline, network_mode: none}
  plex: {image: plex, network_mode: host}
  swarm: {image: swarm, networks: [machine]}
  debug: {image: debug, profiles: [debug], networks: [tools]}
networks:
  front:
  tools:
  back: {internal: true}
  proxy: {external: true}
  machine: {external: true, name: host}
`

func TestNamesOfServices(t *testing.T) {
	o := translated(t, networked)
	o.wantQuiet()
	const web = `["app-helper-1","app-web-1","helper","web"]`
	want := map[string]string{
		"web":    `{"networks":{"app_back":` + web + `,"app_front":` + web + `,"proxy":` + web + `}}`,
		"my-db":  `{"networks":{"app_back":["DB_1","db.local","my-db","my_db"]}}`,
		"worker": `{"networks":{"app_front":["app-worker-1","app-worker-2"]},"direct":true}`,
	}
	for _, svc := range objectsOf[*v1.Service](o) {
		if got := svc.Annotations[podoptions.NamesAnnotation]; got != want[svc.Name] {
			t.Errorf("%s has the names %s, want %s", svc.Name, got, want[svc.Name])
		}
		delete(want, svc.Name)
	}
	if len(want) > 0 {
		t.Errorf("Services are missing: %v", want)
	}
	shared := podoptions.Networks(objectOf[*v1.Namespace](o, "app").Labels)
	if want := []string{"app_back", "app_front", "app_tools", "proxy"}; !slices.Equal(shared, want) {
		t.Errorf("the Namespace shares %v, want %v", shared, want)
	}
	for _, name := range []string{"plex", "swarm"} {
		if spec := o.template(name).Spec; !spec.HostNetwork || spec.Hostname != "" {
			t.Errorf("%s: hostNetwork %v, hostname %q", name, spec.HostNetwork, spec.Hostname)
		}
	}
}

func TestResolverOfServices(t *testing.T) {
	o := translated(t, networked)
	for name, want := range map[string]string{
		"web": `[{"dns":{"upstreams":["9.9.9.9"],"links":{"database":"my_db"}},"hosts":{"a":["fd00::1"],` +
			`"host.docker.internal":["host-gateway"],"my_b":["fd00::1"]},"domain":"example.org"},` +
			`{"searches":["corp.example"],"options":[{"name":"ndots","value":"2"},{"name":"use-vc"}]}]`,
		"my_db":   `[{"dns":{"internal":true}},null]`,
		"offline": `[{"dns":{"internal":true}},null]`,
		"plex":    `[{"dns":{}},null]`,
	} {
		got, err := json.Marshal([]any{o.options(name).Resolver, o.template(name).Spec.DNSConfig})
		if err != nil || string(got) != want {
			t.Errorf("%s has %s, want %s (%v)", name, got, want, err)
		}
	}
}

// admits says for one direction what the policies that select a pod let through: networks, ports, or "all".
func admits(o outcome, service string, direction networkingv1.PolicyType) string {
	var all []string
	add := func(p *networkingv1.NetworkPolicy, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) {
		if len(peers)+len(ports) == 0 {
			all = append(all, "all")
		}
		for _, peer := range peers {
			all = append(all, podoptions.Networks(peer.PodSelector.MatchLabels)...)
		}
		for _, port := range ports {
			text := fmt.Sprintf("%s/%s", *port.Protocol, port.Port)
			if port.EndPort != nil {
				text += fmt.Sprint("-", *port.EndPort)
			}
			if p.Annotations[podoptions.PeersOnlyAnnotation] == "true" {
				text += "(peers)"
			}
			all = append(all, text)
		}
	}
	isolated := false
	for _, p := range objectsOf[*networkingv1.NetworkPolicy](o) {
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		if err != nil {
			o.t.Fatal(err)
		}
		if !selector.Matches(labels.Set(o.template(service).Labels)) || !slices.Contains(p.Spec.PolicyTypes, direction) {
			continue
		}
		isolated = true
		if direction == networkingv1.PolicyTypeIngress {
			for _, rule := range p.Spec.Ingress {
				add(p, rule.From, rule.Ports)
			}
			continue
		}
		for _, rule := range p.Spec.Egress {
			add(p, rule.To, rule.Ports)
		}
	}
	if !isolated || slices.Contains(all, "all") {
		return "all"
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func TestNetworksIsolate(t *testing.T) {
	o := translated(t, networked)
	for name, want := range map[string][2]string{
		"web":     {"TCP/8080 TCP/8081 TCP/9000(peers) UDP/5000-5020 app_back app_front proxy", "all"},
		"my_db":   {"app_back", "app_back"},
		"worker":  {"app_front", "all"},
		"offline": {"", ""},
	} {
		got := [2]string{admits(o, name, networkingv1.PolicyTypeIngress), admits(o, name, networkingv1.PolicyTypeEgress)}
		if got != want {
			t.Errorf("%s is reached from, and reaches, %q; want %q", name, got, want)
		}
	}
}

func TestFindingsOfNetworks(t *testing.T) {
	const fixed, address = "networks: {n: {ipv4_address: 172.20.0.2}}", "services.a.networks.n.ipv4_address"
	for _, tt := range []struct {
		service, network string
		severity         compose.Severity
		path, text       string
	}{
		{fixed + ", environment: [DNS=172.20.0.20]", "{}", compose.Note, address, "leads to the service"},
		{fixed + ", environment: ['DNS=172.20.0.2#53']", "{}", compose.Refusal, address, "services.a.environment.DNS"},
		{fixed + ", entrypoint: ping 172.20.0.2, command: 172.20.0.2", "{}", compose.Refusal, address, "a.command, services.a.entry"},
		{"network_mode: host", "{}", compose.Note, "services.a.network_mode", "at the site's address"},
		{"environment: [DB=172.17.0.1]", "{}", compose.Note, "services.a.environment.DB", "the programs on a"},
		{"networks: [n]", "{driver: macvlan}", compose.Warning, "networks.n.driver", "without a parent"},
		{"networks: [n]", "{external: true, name: my_macvlan}", compose.Warning, "networks.n.external", "by an ipv4_address"},
		{fixed, "{external: true}", compose.Warning, "networks.n.external", "the LAN will not reach"},
		{"networks: [n]", "{ipam: {config: [{subnet: 172.20.0.0/24}]}}", compose.Warning, "networks.n.ipam", "pod network"},
		{"networks: {n: {aliases: ['*.x']}}", "{}", compose.Warning, "services.a.networks", "does not resolve"},
		{"dns: dns.example", "{}", compose.Refusal, "services.a.dns", "not an IP address"},
		{"extra_hosts: ['a:b']", "{}", compose.Refusal, "services.a.extra_hosts", "not an IP address"},
		{"network_mode: 'ns:/run/netns/a'", "{}", compose.Refusal, "services.a.network_mode", "service:NAME"},
	} {
		text := fmt.Sprintf("services: {a: {image: a, %s}}\nnetworks: {n: %s}", tt.service, tt.network)
		translatedAt(t, threePeers(), text).wantFinding(tt.severity, tt.path, tt.text)
	}
}

func TestADNSServerWithAFixedAddressIsAskedByItsName(t *testing.T) {
	const file = `services:
  unbound: {image: a, networks: {n: {ipv4_address: 10.2.0.200}}}
  vpn: {image: b, networks: [%s], dns: [10.2.0.200, 9.9.9.9]}
networks: {n: {}, other: {}}`
	const address = "services.unbound.networks.n.ipv4_address"
	o := translated(t, fmt.Sprintf(file, "n"))
	o.wantFinding(compose.Note, address, "leads to the service")
	if got := o.options("vpn").DNS.Upstreams; !slices.Equal(got, []string{"unbound", "9.9.9.9"}) {
		t.Errorf("it asks %v", got)
	}
	translated(t, fmt.Sprintf(file, "other")).wantFinding(compose.Refusal, address, "services.vpn.dns")
}

func TestServicesOnTheHostsNetworkPreferOnePeer(t *testing.T) {
	o := translated(t, networked)
	term := o.template("plex").Spec.Affinity.PodAffinity.PreferredDuringSchedulingIgnoredDuringExecution[0].PodAffinityTerm
	for name, want := range map[string]bool{"swarm": true, "web": false} {
		if got := labels.SelectorFromSet(term.LabelSelector.MatchLabels).Matches(labels.Set(o.template(name).Labels)); got != want {
			t.Errorf("plex prefers the peer of %s: %v, want %v", name, got, want)
		}
	}
}

func TestAFixedAddressThatOthersNameLeadsToItsService(t *testing.T) {
	const file = `services:
  unbound: {image: a, expose: [8953], networks: {n: {ipv4_address: 10.2.0.200}}}
  pihole: {image: b, networks: [n], environment: ["UPSTREAM=10.2.0.200#5335"]}
networks: {n: {external: %v}}`
	const address = "services.unbound.networks.n.ipv4_address"
	o := translated(t, fmt.Sprintf(file, false))
	o.wantFinding(compose.Warning, address, "services.pihole.environment.UPSTREAM")
	if spec := objectOf[*v1.Service](o, "unbound-at-10-2-0-200").Spec; spec.ExternalIPs[0] != "10.2.0.200" || len(spec.Ports) != 10 {
		t.Errorf("its Service is %v", spec)
	}
	translated(t, fmt.Sprintf(file, true)).wantFinding(compose.Refusal, address, "UPSTREAM") // it may be the LAN's
	site := threePeers()
	site.Nodes = map[string]*v1.Node{"a": {Spec: v1.NodeSpec{PodCIDR: "10.2.0.0/24"}}}
	translatedAt(t, site, fmt.Sprintf(file, false)).wantFinding(compose.Refusal, address, "UPSTREAM")
}

func TestAFixedAddressIsKeptOrNamedAsUnreached(t *testing.T) {
	const file = "services: {a: {image: a, networks: {n: %s}}}\nnetworks: {n: %s}"
	const fixed = "{ipv4_address: 172.20.0.2}"
	for _, tt := range []struct{ at, network, kept, unreached string }{
		{fixed, "{}", "172.20.0.2", ""},
		{fixed, "{external: true}", "", "172.20.0.2 (a)"},
		{"{}", "{external: true, name: ipvlan0}", "", "its addresses on the network ipvlan0"},
		{"{}", "{external: true, name: proxy}", "", ""},
	} {
		o := translated(t, fmt.Sprintf(file, tt.at, tt.network))
		kept := objectOf[*v1.Service](o, "a").Annotations[podoptions.FixedAddressesAnnotation]
		if kept != tt.kept || strings.Join(o.Unreached, ";") != tt.unreached {
			t.Errorf("%s on %s: kept %q, unreached %q", tt.at, tt.network, kept, o.Unreached)
		}
	}
}

func TestTheGatewayStaysWithTheMachineOfTheFirstUp(t *testing.T) {
	const file = "services: {a: {image: a, extra_hosts: ['host.docker.internal:host-gateway']}}"
	first := translated(t, file)
	for _, tt := range []struct{ had, local, want string }{{"", "a", "a"}, {"b", "a", "b"}, {"left", "a", "a"}, {"", "", ""}} {
		site := threePeers()
		site.Gateway, site.Local = tt.had, tt.local
		o := translatedAt(t, site, file)
		if got := objectOf[*v1.Namespace](o, "app").Annotations[compose.GatewayAnnotation]; got != tt.want {
			t.Errorf("%+v: it is %q", tt, got)
		}
		if !reflect.DeepEqual(o.template("a"), first.template("a")) {
			t.Errorf("%+v: its containers would be replaced", tt)
		}
		if tt.want == "" {
			o.wantFinding(compose.Warning, "services.a.extra_hosts", "rookery annotate")
		}
	}
}
