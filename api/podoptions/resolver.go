package podoptions

import (
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// HostGateway stands for the address of the pod's machine in [Resolver.Hosts].
const HostGateway = "host-gateway"

// MaxUpstreams bounds the servers that one question of a pod is sent to.
const MaxUpstreams = 8

// Resolver are options for how a pod resolves names.
type Resolver struct {
	// DNS gives the pod Docker's resolver: it finds the names on its networks (see [NetworkLabel]), and its resolv.conf
	// has ndots:0 and none of the cluster's search domains. The searches and options of its dnsConfig replace the
	// machine's.
	DNS *DNS `json:"dns,omitempty"`
	// Hosts are added to /etc/hosts: for each name its addresses, or [HostGateway].
	Hosts map[string][]string `json:"hosts,omitempty"`
	// Domain follows the pod's hostname in /etc/hosts.
	Domain string `json:"domain,omitempty"`
}

// DNS says how the questions of one pod are answered.
type DNS struct {
	// Upstreams answer the names that the cluster does not have, in place of the machine's servers. They are asked from
	// the pod's network namespace. Each is an IP address, or a name on the pod's networks.
	Upstreams []string `json:"upstreams,omitempty"`
	// Links are names of this pod's own: each stands for a name on its networks. Keys are lower case.
	Links map[string]string `json:"links,omitempty"`
	// IPv6 has names on networks give their IPv6 addresses too. Without it only those do that have no IPv4 address.
	IPv6 bool `json:"ipv6,omitempty"`
	// Internal forwards no question.
	Internal bool `json:"internal,omitempty"`
}

// validate says what is wrong with the options. What passes is safe to write into /etc/hosts and resolv.conf.
func (r Resolver) validate(path *field.Path) field.ErrorList {
	const hostName = "must be at most 253 letters, digits, hyphens, underscores and dots"
	f := faults{path: path}
	f.require(r.Domain == "" || IsHostName(r.Domain), "domain", r.Domain, hostName)
	for _, host := range sorted(r.Hosts) {
		f.require(IsHostName(host), "hosts", host, hostName)
		for _, text := range r.Hosts[host] {
			a, err := netip.ParseAddr(text)
			f.require(text == HostGateway || err == nil && a.Zone() == "", "hosts", text,
				"must be an IP address or "+HostGateway)
		}
	}
	if r.DNS == nil {
		return f.list
	}
	for _, alias := range sorted(r.DNS.Links) {
		f.require(IsHostName(alias) && alias == strings.ToLower(alias), "dns.links", alias, hostName+", in lower case")
		f.require(IsHostName(r.DNS.Links[alias]), "dns.links", r.DNS.Links[alias], hostName)
	}
	f.require(len(r.DNS.Upstreams) <= MaxUpstreams, "dns.upstreams", len(r.DNS.Upstreams),
		fmt.Sprintf("must be at most %d", MaxUpstreams))
	for _, text := range r.DNS.Upstreams {
		a, err := netip.ParseAddr(text)
		f.require(err == nil && a.Zone() == "" || IsHostName(text), "dns.upstreams", text,
			"must be an IP address without a zone, or the name of a service")
	}
	return f.list
}

// IsHostName tells whether name is one that Docker's resolver could answer: at most 253 letters, digits, hyphens,
// underscores and dots.
func IsHostName(name string) bool {
	for _, c := range []byte(name) {
		letter := c|0x20 >= 'a' && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return name != "" && len(name) <= 253
}
