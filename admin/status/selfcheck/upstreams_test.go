package selfcheck

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/dnsserver"
)

func TestUpstreams(t *testing.T) {
	both := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53"), netip.MustParseAddrPort("127.0.0.53:53")}
	const file = "/etc/resolv.conf"
	for _, tt := range []struct {
		fault    dnsserver.UpstreamFault
		is, says string
	}{
		{dnsserver.UpstreamFault{Domain: ".", Servers: both[:1], Silent: both[:1]},
			"warning peer/h1/upstream-dns", "at 192.0.2.1, which upstream-dns names"},
		{dnsserver.UpstreamFault{Domain: ".", File: file, Servers: both, Silent: both[:1]},
			"warning peer/h1/upstream-dns", "/etc/resolv.conf names: outside names depend on the others"},
		{dnsserver.UpstreamFault{Domain: ".", File: file, Servers: both, Failing: both},
			"warning peer/h1/upstream-dns", "resolvectl"},
		{dnsserver.UpstreamFault{Domain: ".", File: file}, "warning peer/h1/upstream-dns", "names no DNS server"},
		{dnsserver.UpstreamFault{Domain: ".", File: file, Servers: both, Silent: both, Expected: true},
			"remark peer/h1/upstream-dns", "no internet on purpose"},
		{dnsserver.UpstreamFault{Domain: "corp.example.", Servers: both, Silent: both},
			"warning peer/h1/dns-forward/corp.example", "cannot resolve names in corp.example:"},
	} {
		c := New(Config{Self: "h1", Upstreams: func() []dnsserver.UpstreamFault { return []dnsserver.UpstreamFault{tt.fault} }})
		if p := c.upstreams()[0]; p.Severity+" "+p.ID != tt.is || !strings.Contains(p.What+p.Do, tt.says) {
			t.Errorf("got %+v, want %s with %q", p, tt.is, tt.says)
		}
	}
}
