package translate

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/private"
)

// publicPeers returns the peers at whose public addresses the mappings of one pod answer. By default that is the
// project's host, where Docker would have opened them. It is nil if the project has no host, or if its ports are closed
// there: a project that was deployed from elsewhere gets its host at a later `up`, which must not open them.
func (t *translation) publicPeers(mappings []mapping) []string {
	if len(mappings) == 0 {
		return nil
	}
	first := mappings[0].service
	chosen, key := first.extension.Public, first.key(extensionKey+".public")
	if slices.ContainsFunc(mappings, func(m mapping) bool { return !slices.Equal(m.service.extension.Public, chosen) }) {
		t.refuse(key, "services that share a network namespace publish together: give each the same list")
	}
	for _, peer := range chosen {
		if peer != published.AllPeers && len(t.site.Peers) > 0 && !slices.Contains(t.site.Peers, peer) {
			t.warn(key, "there is no peer %q%s", peer, suggestion(peer, t.site.Peers))
		}
	}
	host := t.namespace.Annotations[compose.GatewayAnnotation]
	closedThere := func(svc *v1.Service) bool {
		return maps.Equal(svc.Spec.Selector, first.pod.selector()) && !published.IsPublicOn(svc, host)
	}
	if chosen != nil || host == "" || slices.ContainsFunc(t.site.Services, closedThere) {
		return chosen
	}
	closed := t.otherPublicPeers(host)
	if len(closed) > 0 && slices.ContainsFunc(mappings, func(m mapping) bool { return m.host.Everywhere() }) {
		t.note(first.key("ports"), "they stay closed at the public addresses of %[1]s. To open them to the Internet "+
			"there, add x-rookery: {public: [%[2]s, %[1]s]}", strings.Join(closed, ", "), host)
	}
	return []string{host}
}

// otherPublicPeers returns the peers besides host that have a public address which host does not answer at, as it does
// at the site's address.
func (t *translation) otherPublicPeers(host string) []string {
	ownPublic := func(a netip.Addr) bool {
		return private.IsPublic(a) && !slices.Contains(t.site.Ports[host].Addresses, a)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.site.Ports)), func(peer string) bool {
		return !slices.ContainsFunc(t.site.Ports[peer].Addresses, ownPublic)
	})
}
