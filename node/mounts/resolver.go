package mounts

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// dockerResolver is what the resolv.conf of a pod with [podoptions.DNS] begins with: the machine's, with the cluster
// DNS as its server. As in Docker, what the pod's dnsConfig has replaces the machine's.
func dockerResolver(pod *v1.Pod, o podoptions.DNS, e Etc) (servers, searches, options []string) {
	servers, searches, options = parseResolv(e.HostResolv)
	if c := pod.Spec.DNSConfig; c != nil {
		if len(c.Searches) > 0 {
			searches = nil
		}
		if len(c.Options) > 0 {
			options = nil
		}
	}
	server := e.Resolver
	if !server.IsValid() {
		server = e.ClusterDNS
	}
	if server.IsValid() && !pod.Spec.HostNetwork {
		options = slices.DeleteFunc(options, func(o string) bool { return strings.HasPrefix(o, "ndots:") })
		return []string{server.String()}, searches, append(options, "ndots:0")
	}
	isName := func(text string) bool { // of a service, which the machine's servers do not know
		_, err := netip.ParseAddr(text)
		return err != nil
	}
	if own := slices.DeleteFunc(slices.Clone(o.Upstreams), isName); len(own) > 0 {
		servers = own
	}
	return servers, searches, options
}

// extraHosts are the lines of /etc/hosts for [podoptions.Resolver.Hosts].
func extraHosts(hosts map[string][]string, gateways []netip.Addr) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		for _, address := range hosts[name] {
			if address == podoptions.HostGateway && len(gateways) > 0 {
				// One address, and IPv4 where there is one: many programs of a machine listen on 0.0.0.0 alone.
				address = slices.MinFunc(gateways, netip.Addr.Compare).String()
			}
			if address != podoptions.HostGateway {
				fmt.Fprintf(&b, "%s\t%s\n", address, name)
			}
		}
	}
	return b.String()
}
