package podoptions

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// HostGateway stands for the address of the pod's machine in [Resolver.Hosts].
const HostGateway = "host-gateway"

// maxUpstreams bounds the servers that one question of a pod is sent to.
const maxUpstreams = 8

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
	// the pod's network namespace.
	Upstreams []netip.Addr `json:"upstreams,omitempty"`
	// Links are names of this pod's own: each stands for a name on its networks. Keys are lower case.
	Links map[string]string `json:"links,omitempty"`
	// IPv6 has names on networks give their IPv6 addresses too. Without it only those do that have no IPv4 address.
	IPv6 bool `json:"ipv6,omitempty"`
	// Internal forwards no question.
	Internal bool `json:"internal,omitempty"`
}

// check says what is wrong with the options. What passes is safe to write into /etc/hosts and resolv.conf.
func (r Resolver) check() error {
	var errs []error
	name := func(field, name string) {
		if !IsHostName(name) {
			errs = append(errs, fmt.Errorf("%s: %q is not a host name", field, name))
		}
	}
	if r.Domain != "" {
		name("domain", r.Domain)
	}
	for _, host := range slices.Sorted(maps.Keys(r.Hosts)) {
		name("hosts", host)
		for _, text := range r.Hosts[host] {
			if a, err := netip.ParseAddr(text); text != HostGateway && (err != nil || a.Zone() != "") {
				errs = append(errs, fmt.Errorf("hosts: %q is neither an IP address nor %s", text, HostGateway))
			}
		}
	}
	if r.DNS == nil {
		return errors.Join(errs...)
	}
	for _, alias := range slices.Sorted(maps.Keys(r.DNS.Links)) {
		name("dns.links", alias)
		name("dns.links", r.DNS.Links[alias])
	}
	unfit := func(a netip.Addr) bool { return !a.IsValid() || a.Zone() != "" }
	if len(r.DNS.Upstreams) > maxUpstreams || slices.ContainsFunc(r.DNS.Upstreams, unfit) {
		errs = append(errs, fmt.Errorf("dns.upstreams: must be at most %d IP addresses, without a zone", maxUpstreams))
	}
	return errors.Join(errs...)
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
