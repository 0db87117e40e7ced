package main

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/control/apiserver/allocation"
	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/network"
)

// networkFeatures is [network.Check], whether a firewall lets clients in, and whether routes overlap. What is wrong with
// the configuration has been said by then.
func (c *config) networkFeatures(ctx context.Context, pods []netip.Prefix, made identity.Settings) []network.Feature {
	ports := c.ports(made)
	if first, count, err := c.nodePorts(); err == nil {
		ports.Node = allocation.PortRange{First: first, Last: first + count - 1}
	}
	var lan *dnsserver.LAN
	if server, err := c.Names.server(""); err == nil && c.Names.serves() {
		lan = &server.LAN
	}
	clients := ports.ForClients(lan, c.Ingress.HTTP, c.Ingress.HTTPS)
	all := network.Check(ctx, pods, append(ports.Between(made.Backend), clients...)...)
	for _, p := range pods {
		all = append(all, network.CheckPorts(ctx, p, clients...))
	}
	return append(all, network.CheckRoutes(made.Networks()))
}

// probed is what the probes of this machine's peer see on the pod network; nothing if no peer runs.
func (c *config) probed(ctx context.Context) (all []check.Finding) {
	const what = "pod network"
	if pid, err := daemon.Running(c.DataDir); err != nil || pid == 0 { // preflight has said the error
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var status adminapi.Status
	peer, err := c.ownPeer()
	if err == nil {
		status, err = peer.Status(ctx)
	}
	if err != nil {
		return []check.Finding{{What: what, Level: check.Warn, Found: "the peer does not say what its probes see: " + err.Error(),
			Cure: "run this again when `rookery status` answers"}}
	}
	for _, p := range status.Problems {
		switch id := strings.Split(p.ID, "/"); {
		case p.ID == adminwire.PeerID(status.Peer, "forwarding"):
			all = append(all, check.Finding{What: what, Level: check.Fatal, Found: p.What, Cure: p.Do})
		case id[0] == "link" && slices.Contains(id[1:], status.Peer):
			all = append(all, check.Finding{What: what, Level: check.Warn, Found: p.What, Cure: p.Do})
		}
	}
	if all == nil {
		return []check.Finding{{What: what, Level: check.OK, Found: "probes find no peer that this one does not reach"}}
	}
	return all
}
