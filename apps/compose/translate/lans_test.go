package translate

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	homeLAN = "{driver: macvlan, driver_opts: {parent: eth0}, ipam: {config: [{subnet: 192.168.1.0/24}]}}"
	atHome  = "networks: {n: {ipv4_address: 192.168.1.53}}"
)

// siteOnLAN has peers at 192.168.1.2 to .4. Another project has .5, and a camera on a VLAN. Docker has .128.
func siteOnLAN() compose.Site {
	site := threePeers()
	site.Nodes = map[string]*v1.Node{}
	for i, name := range site.Peers {
		devices := `{"devices": [{"name": "eth0", "subnets": ["192.168.1.0/24"], "gateways": ["192.168.1.254"]}]}`
		if name == "b" {
			devices = strings.Replace(devices, "]}]}", `]}, {"name": "eth1"}]}`, 1)
		}
		site.Nodes[name] = &v1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{podoptions.LANDevicesAnnotation: devices}},
			Status:     v1.NodeStatus{Addresses: []v1.NodeAddress{{Address: fmt.Sprint("192.168.1.", i+2)}}},
		}
	}
	site.LANs = map[string][]podoptions.LAN{"other/tv": {lanAt("192.168.1.5/24", "")}, "other/camera": {lanAt("10.20.0.5/24", "eth0.20")}}
	site.Answering = map[netip.Addr]string{netip.MustParseAddr("192.168.1.128"): "02:42:c0:a8:01:80"}
	return site
}

func lanAt(address, parent string) podoptions.LAN {
	return podoptions.LAN{Addresses: []netip.Prefix{netip.MustParsePrefix(address)}, Parent: parent}
}

func withLAN(service, network string) string {
	return fmt.Sprintf("services: {a: {image: a, %s}}\nnetworks: {n: %s, web: {}}", service, network)
}

func TestInterfacesOnLANs(t *testing.T) {
	edited := func(old, with string) string { return strings.Replace(homeLAN, old, with, 1) }
	for _, tt := range []struct{ service, network, want string }{
		{atHome, homeLAN, `{"interface":"eth0","addresses":["192.168.1.53/24"],"gateways":["192.168.1.254"]}`},
		{atHome + ", mac_address: '02:42:00:00:00:01'", edited("macvlan", "ipvlan, internal: true"),
			`{"interface":"eth0","addresses":["192.168.1.53/24"],"mac":"02:42:00:00:00:01","ipvlan":true}`},
		{"networks: [n]", homeLAN, `"addresses":["192.168.1.6/24"]`},
		{"networks: [n]", edited("/24", "/24, ip_range: 192.168.1.192/27, aux_addresses: {shim: 192.168.1.192}"), `["192.168.1.193/24"]`},
		{"networks: [n]", edited("/24", "/24, ip_range: 192.168.1.128/27"), `["192.168.1.129/24"]`},
		{"networks: [n, default]", homeLAN, `{"interface":"eth1","addresses":["192.168.1.6/24"],"gateways":["192.168.1.254"],"noDefaultRoute":true}`},
		{"networks: [n, web]", homeLAN, `{"interface":"eth0","addresses":["192.168.1.6/24"],"gateways":["192.168.1.254"]}`},
		{"networks: {default: , n: {gw_priority: 1, interface_name: lan0}}", homeLAN, `"lan0","addresses":["192.168.1.6/24"],"gateways":["192.168.1.254"]}`},
		{"networks: {n: {ipv6_address: 'fd00::53'}}", edited("/24}", "/24}, {subnet: 'fd00::/64', gateway: 'fe80::1'}"),
			`["192.168.1.6/24","fd00::53/64"],"gateways":["192.168.1.254","fe80::1"]`},
		{atHome, edited("/24}]}", "/24}, {subnet: 'fd00::/64'}]}, enable_ipv6: true"), `["192.168.1.53/24","fd00::a52:0/64"]`},
		{atHome, edited("eth0", "eth0.20"), `"parent":"eth0.20"`},
		{atHome, "{external: true}", `{"interface":"eth0","addresses":["192.168.1.53/24"],"gateways":["192.168.1.254"]}`},
		{"networks: {n: {ipv4_address: 10.20.0.6}}", "{external: true}", `["10.20.0.6/24"],"parent":"eth0.20"`},
		{"networks: {n: {ipv4_address: 172.20.0.6}}", "{external: true}", `null`},
	} {
		o := translatedAt(t, siteOnLAN(), withLAN(tt.service, tt.network))
		if got, _ := json.Marshal(o.options("a").LANs); !strings.Contains(strings.Replace(string(got), `,"network":"app_n"`, "", 1), tt.want) {
			t.Errorf("%s on %s:\n got %s\nwant %s", tt.service, tt.network, got, tt.want)
		}
		for _, f := range o.Findings {
			if f.Severity > compose.Note && tt.want != "null" {
				t.Errorf("%s on %s: %v", tt.service, tt.network, f)
			}
		}
	}
}

func TestFindingsOfLANs(t *testing.T) {
	edited := func(old, with string) string { return strings.Replace(homeLAN, old, with, 1) }
	at := func(address string) string { return "networks: {n: {ipv4_address: " + address + "}}" }
	const path = "services.a.networks.n"
	for _, tt := range []struct {
		service, network string
		severity         compose.Severity
		path, text       string
	}{
		{atHome + ", ports: ['53:53']", homeLAN, compose.Note, "services.a.ports", "no effect"},
		{at("192.168.1.254"), homeLAN, compose.Refusal, path, "gateway"},
		{"networks: [n]", edited("192.168.1.0", "10.9.0.0"), compose.Warning, path, "no route out of 10.9.0.0/24"},
		{at("192.168.1.3"), homeLAN, compose.Refusal, path, "the peer b"},
		{at("192.168.1.5"), homeLAN, compose.Refusal, path, "other/tv"},
		{at("192.168.1.128"), homeLAN, compose.Refusal, path, "02:42:c0:a8:01:80"},
		{at("192.168.1.255"), homeLAN, compose.Refusal, path, "not the address of a host"},
		{at("192.168.2.5"), homeLAN, compose.Refusal, path, "not the address of a host"},
		{"networks: [n]", edited("/24", "/24, ip_range: 192.168.1.5/32"), compose.Refusal, path, "no address"},
		{"networks: [n]", edited("/24", "/24, ip_range: 192.168.0.0/16"), compose.Refusal, "networks.n.ipam", "not a part"},
		{"networks: [n]", edited("/24}]}", "/24}, {subnet: 'fe80::/64'}]}, enable_ipv6: true"), compose.Refusal, "networks.n.ipam", "cannot be"},
		{"networks: [n]", edited("192.168.1.0/24", "0.0.0.0/0"), compose.Refusal, "networks.n.ipam", "cannot be"},
		{"networks: [n]", edited("/24", "/24, gateway: 10.0.0.1"), compose.Refusal, "networks.n.ipam", "gateway"},
		{"networks: [n]", "{driver: macvlan, driver_opts: {parent: eth0}}", compose.Refusal, "networks.n.ipam", "needs the subnet"},
		{"networks: [n]", edited("192.168.1.0", "192.168.0.0"), compose.Warning, "networks.n.ipam", "is in 192.168.1.0/24"},
		{"networks: [n]", edited("eth0}, ipam: {config: [{subnet: 192", "eth7}, ipam: {config: [{subnet: 10"), compose.Refusal, "networks.n", "eth7"},
		{atHome, edited("eth0", "eth0, ipvlan_mode: l3"), compose.Refusal, "networks.n.driver_opts", "could not move"},
		{atHome + ", mac_address: 'ff:ff:ff:ff:ff:ff'", homeLAN, compose.Refusal, "services.a.networks", "MAC address"},
		{"networks: [n], scale: 2", homeLAN, compose.Refusal, "services.a.scale", "one container"},
		{atHome + ", x-rookery: {update: 'canary 5% 10m'}", homeLAN, compose.Refusal, "services.a.x-rookery.update", "two versions"},
		{atHome + ", deploy: {update_config: {order: start-first}}", homeLAN, compose.Warning, "services.a.deploy.update_config.order", "stops first"},
	} {
		translatedAt(t, siteOnLAN(), withLAN(tt.service, tt.network)).wantFinding(tt.severity, tt.path, tt.text)
	}
}

func TestWhereALANCannotBeHad(t *testing.T) {
	site := siteOnLAN()
	site.PodSecurity = "baseline"
	translatedAt(t, site, withLAN(atHome, homeLAN)).wantFinding(compose.Refusal, "services.a.networks", "takes an administrator")
	external := translatedAt(t, site, withLAN(atHome, "{external: true}"))
	if external.wantFinding(compose.Warning, "networks.n.external", "will not reach"); len(external.options("a").LANs) > 0 {
		t.Error("a confined service is on the LAN")
	}
}

func TestAServiceKeepsItsAddressAndItsLAN(t *testing.T) {
	site := siteOnLAN()
	site.LANs["app/b"] = []podoptions.LAN{lanAt("10.30.0.2/24", "eth1")}
	site.LANs["app/b"][0].Gateways = []netip.Addr{netip.MustParseAddr("10.30.0.1")}
	o := translatedAt(t, site, `
services: {a: {image: a, networks: [n]}, b: {image: b, networks: [n]}, c: {image: c, networks: {n: {ipv4_address: 10.30.0.3}}}}
networks: {n: {driver: macvlan, driver_opts: {parent: eth1}, ipam: {config: [{subnet: 10.30.0.0/24}]}}}`)
	if got := fmt.Sprint(o.OnLAN); got != "[{a app_n 10.30.0.4 10.30.0.1} {b app_n 10.30.0.2 10.30.0.1} {c app_n 10.30.0.3 10.30.0.1}]" {
		t.Errorf("the addresses are %s", got)
	}
	d := objectOf[*appsv1.Deployment](o, "a")
	if got := d.Spec.Template.Spec.Affinity.NodeAffinity.String(); !strings.Contains(got, "Values:[b]") || len(o.Ties) == 0 {
		t.Errorf("only b has eth1, and the affinity is %s, the ties %v", got, o.Ties)
	}
}

func TestAnExternalNetworkIsTheOneThatAnotherProjectDeclares(t *testing.T) {
	site := siteOnLAN()
	declared := strings.Replace(homeLAN, "/24}]}", "/24, gateway: 192.168.1.9}]}, name: lan", 1)
	site.LANs["vpn/a"] = translatedAt(t, site, withLAN(atHome, declared)).options("a").LANs
	for name, want := range map[string]string{"lan": "[192.168.1.9]", "other": "[192.168.1.254]"} {
		o := translatedAt(t, site, withLAN("networks: {n: {ipv4_address: 192.168.1.54}}", "{external: true, name: "+name+"}"))
		if got := fmt.Sprint(o.options("a").LANs[0].Gateways); got != want {
			t.Errorf("%s has the gateway %s, want %s", name, got, want)
		}
	}
}
