package status

import (
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/control/controller"
)

// lanReports reads what the peers a, b and c say of an address that is a's to hold.
func lanReports(addr netip.Addr, texts string) map[string]*sitewire.Report {
	all := map[string]*sitewire.Report{}
	for i, text := range strings.Split(texts, ",") {
		peer, r := string(rune('a'+i)), &sitewire.Report{LANs: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
		all[peer] = r
		for word := range strings.FieldsSeq(text) {
			switch word {
			case "old":
				all[peer] = nil
			case "unheard":
				delete(all, peer)
			case "elsewhere":
				r.LANs = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
			case "holds":
				r.Held = []netip.Addr{addr}
			case "answered", "silent":
				r.Probes = []sitewire.Probe{{Address: addr, Holder: "a", Answered: word == "answered"}}
			}
		}
	}
	return all
}

func lanSite(texts string) *Objects {
	o := site()
	o.Nodes = append(o.Nodes, parse[corev1.Node](`{metadata: {name: c}}`))
	o.LAN.Reports = lanReports(netip.MustParseAddr("192.0.2.9"), texts)
	return o
}

func TestAddressesOfServices(t *testing.T) {
	for _, tt := range []struct{ reports, ids, says string }{
		{"holds, answered, answered", "", ""},
		{"holds, , ", "", ""},
		{"holds, answered, elsewhere holds", "", ""},
		{"elsewhere holds, elsewhere, elsewhere", "address", "no LAN of the peers that run: they are on 198.51.100.0/24"},
		{"elsewhere holds, elsewhere, old", "", ""},
		{"elsewhere, elsewhere, elsewhere", "", ""}, // another controller's address
		{"holds, silent, silent", "unanswered survival", "as probed from b and c: a holds it, but ARP"},
		{"old, silent, silent", "unanswered", "it falls to a"},
		{"unheard, silent, silent", "", ""},
		{"holds, silent, answered", "peer/b/lan", "while that of c does"},
		{"holds, elsewhere, elsewhere", "survival", "would not survive the loss of a"},
		{"holds, elsewhere, old", "", ""},
	} {
		o := lanSite(tt.reports)
		o.Services[0].Spec.Type = corev1.ServiceTypeLoadBalancer
		o.Services[0].Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.9"}, {Hostname: "web.example"}}
		var ids, said []string
		for _, p := range o.Problems() {
			ids, said = append(ids, strings.TrimPrefix(p.ID, "service/shop/web/")), append(said, p.What)
		}
		if strings.Join(ids, " ") != tt.ids || !strings.Contains(strings.Join(said, "\n"), tt.says) {
			t.Errorf("%s: %v %q, want %s %q", tt.reports, ids, said, tt.ids, tt.says)
		}
	}
}

func TestStandbysMustGetAnswers(t *testing.T) {
	for reports, want := range map[string]string{
		"holds, answered, answered": "b c", "holds, silent, answered": "c", "holds, silent, silent": "",
	} {
		o := lanSite(reports)
		o.LAN.Site = []adminapi.SiteAddress{{Address: "192.0.2.9", Holder: "a", Standby: []string{"b", "c"}}}
		s := adminapi.Status{
			Problems: o.Problems(), Addresses: o.LAN.Site, Peers: []adminapi.PeerInfo{{State: adminapi.Alive}, {State: adminapi.Alive}},
		}
		if got := strings.Join(SoundStandbys(s)[0].Standby, " "); got != want || (AddressNote(s) != "") != (want == "") {
			t.Errorf("%s: %q and %q, want %q", reports, got, AddressNote(s), want)
		}
	}
}

func TestRangeOfAFormerSubnet(t *testing.T) {
	for reports, want := range map[string]int{"elsewhere, elsewhere, elsewhere": 1, "elsewhere, elsewhere, ": 0} {
		o := lanSite(reports)
		o.LAN.Ranges = []controller.AddressRange{{First: netip.MustParseAddr("192.0.2.9"), Last: netip.MustParseAddr("192.0.2.20")}}
		if got := o.Problems(); len(got) != want {
			t.Errorf("%s: %v", reports, got)
		}
	}
}
