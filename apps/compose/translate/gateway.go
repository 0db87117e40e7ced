package translate

import (
	"cmp"
	"slices"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// gateway names the machine that stands for Docker's host: that of the first `up` on a peer. It is on the Namespace, so
// that no container is replaced for it.
func (t *translation) gateway() {
	peer := ""
	for _, candidate := range []string{t.site.Gateway, t.site.Folders.Peer, t.site.Local} {
		if len(t.site.Peers) == 0 || slices.Contains(t.site.Peers, candidate) {
			peer = cmp.Or(peer, candidate)
		}
	}
	if peer != "" {
		t.namespace.Annotations[compose.GatewayAnnotation] = peer
	}
	for where := range t.mentionsOf(compose.DockerBridge) {
		t.tellGateway(where, compose.DockerBridge, peer)
	}
	for _, s := range t.services() {
		for name, addresses := range s.ExtraHosts {
			if slices.Contains(addresses, podoptions.HostGateway) && !s.pod.template.Spec.HostNetwork {
				t.tellGateway(s.key("extra_hosts"), name, peer)
			}
		}
	}
}

func (t *translation) tellGateway(path, name, peer string) {
	const leads = "%s leads to published ports and to services on the host's network, wherever they run. "
	switch {
	case len(t.site.Peers) < 2:
	case peer == "":
		t.warn(path, leads+"Its other ports are those of the peer that runs the service. For the programs of one peer, "+
			"run `rookery annotate namespace %s %s=PEER`", name, t.plan.Namespace, compose.GatewayAnnotation)
	default:
		t.note(path, leads+"Its other ports are those of the programs on %s, and are lost with that machine", name, peer)
	}
}
