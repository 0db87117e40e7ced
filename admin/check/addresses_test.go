package check

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAddressPlan(t *testing.T) {
	prefixes := func(text string) (all []netip.Prefix) {
		for _, p := range strings.Fields(text) {
			all = append(all, netip.MustParsePrefix(p))
		}
		return all
	}
	for _, tt := range []struct {
		name, local, advertised string
		first                   bool
		want                    string
	}{
		{"apart", "192.168.1.5/24", "", true, ""},
		{"its own", "192.168.1.5/24", "192.168.1.5", true, ""},
		{"loopback", "", "127.0.0.1", true, ""},
		{"the LAN is covered", "10.42.7.5/24", "", true, "fatal networks"},
		{"and has IPv6 too", "10.42.7.5/24 fd00::5/64", "", true, "fatal networks"},
		{"the LAN covers", "10.1.2.3/8", "", true, "fatal networks"},
		{"a hotspot beside the LAN", "10.42.0.1/24 192.168.1.5/24", "", true, "warn networks"},
		{"the covered one is advertised", "10.42.0.1/24 192.168.1.5/24", "10.42.0.1", true, "fatal networks"},
		{"a peer in a new LAN", "10.42.7.5/24", "", false, "warn networks"},
		{"another machine's address", "192.168.1.5/24", "192.168.1.10", true, "fatal advertise-address"},
		{"a cloud's public address", "172.31.0.5/20", "203.0.113.7", true, "warn advertise-address"},
		{"a peer before its router is up", "", "192.168.1.10", false, "warn advertise-address"},
	} {
		advertised, _ := netip.ParseAddr(tt.advertised)
		var got []string
		for _, f := range (AddressPlan{prefixes(tt.local), prefixes("10.42.0.0/16 10.43.0.0/16"), advertised, tt.first}).Findings() {
			got = append(got, string(f.Level), f.What)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
