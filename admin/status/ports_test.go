package status

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

func TestAPortThatNoLongerAnswers(t *testing.T) {
	const silent, refused, accepted = sitewire.Silent, sitewire.Refused, sitewire.Accepted
	for _, tt := range []struct {
		b, c     sitewire.Outcome
		server   sitewire.Server
		id, says string
	}{
		{accepted, accepted, sitewire.Server{Name: "web"}, "", ""},
		{silent, accepted, sitewire.Server{Name: "web"}, "", ""},
		{silent, silent, sitewire.Server{Name: "deleted"}, "", ""},
		{silent, silent, sitewire.Server{Name: "web"}, "service/shop/web/port", "at 192.0.2.9:80, as probed from b and c: a holds"},
		{refused, refused, sitewire.Server{Name: "web"}, "service/shop/web/port", "listen on 0.0.0.0"},
		{silent, silent, sitewire.Server{Name: "web", HostNetwork: true}, "deployment/shop/web/port", "ufw allow 80/tcp"},
	} {
		o := lanSite("holds, answered, answered")
		tt.server.Namespace, tt.server.Peer = "shop", "a"
		for peer, outcome := range map[string]sitewire.Outcome{"b": tt.b, "c": tt.c} {
			for _, at := range []string{"192.0.2.9:80", "192.0.2.9:81"} {
				r := o.LAN.Reports[peer]
				r.Ports = append(r.Ports, sitewire.Port{Address: netip.MustParseAddrPort(at), Holder: "a", Server: tt.server, Outcome: outcome})
			}
		}
		var id, said string
		for _, p := range o.Problems() {
			id, said = id+p.ID, said+p.What+p.Do
		}
		if id != tt.id || !strings.Contains(said, tt.says) {
			t.Errorf("%+v: %s: %s", tt, id, said)
		}
	}
}

func TestAHolderThatAloneMissesTheRouter(t *testing.T) {
	for answers, want := range map[[3]bool]string{
		{false, true, true}: "its router 192.0.2.254 gets no answer, while that of b does: clients may not reach 192.0.2.9",
		{true, true, true}:  "", {false, false, false}: "",
	} {
		o := lanSite("holds, answered, answered")
		for i, peer := range []string{"a", "b", "c"} {
			r := o.LAN.Reports[peer]
			r.Probes = append(r.Probes, sitewire.Probe{Address: netip.MustParseAddr("192.0.2.254"), Answered: answers[i]})
		}
		if all := o.Problems(); len(all) != min(len(want), 1) || want != "" && !strings.Contains(all[0].What, want) {
			t.Errorf("%v: %+v", answers, all)
		}
	}
}
