package main

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/peer"
)

// The simulation runs with peer.Defaults, which have to be users'.
func TestFlagsHaveThePeersDefaults(t *testing.T) {
	c, addr := configOf(t, "name: h1\n"), netip.MustParseAddr("192.0.2.1")
	made, err := c.settings()
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Create(c.DataDir, identity.Options{Name: c.Name, Addresses: []netip.Addr{addr}, Settings: made})
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.peer(id, &storage{}, addr, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	settings := func(c peer.Config) map[string]any {
		return map[string]any{
			"ports": c.Ports, "evict": c.EvictAfter, "rebalance": c.Rebalance, "copy limit": c.CopyLimit, "pods": c.Pods.Max,
			"resources": c.Pods.Resources, "images": c.Pods.Images, "DNS": c.DNS, "LAN names": c.LANNames, "ingress": c.Ingress,
			"backups": c.Backups, "alerts": c.Alerts,
		}
	}
	for name, want := range settings(peer.Defaults()) {
		if flags := settings(got)[name]; fmt.Sprint(flags) != fmt.Sprint(want) {
			t.Errorf("%s:\nthe flags give %+v\npeer.Defaults  %+v", name, flags, want)
		}
	}
}
