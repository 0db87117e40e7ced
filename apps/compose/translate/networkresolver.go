package translate

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// setResolver gives the pod Docker's resolver, with what its services say of it. A pod in the host's network is on none.
func (t *translation) setResolver(p *pod, on []network) {
	dns := &podoptions.DNS{
		IPv6:     slices.ContainsFunc(on, func(n network) bool { return n.ipv6 }),
		Internal: allInternal(on),
	}
	p.options.DNS = dns
	var config v1.PodDNSConfig
	for _, s := range p.services {
		t.addUpstreams(s, dns)
		t.addLinks(s, dns, "links", s.Links)
		t.addLinks(s, dns, "external_links", s.ExternalLinks)
		t.addExtraHosts(s)
		config.Searches = append(config.Searches, t.searchDomains(s)...)
		config.Options = append(config.Options, t.resolverOptions(s)...)
		for _, domain := range t.hostNames(s.key("domainname"), s.DomainName) {
			p.options.Domain = domain
		}
	}
	if len(dns.Upstreams) > 0 {
		dns.Internal = false // they are asked from the pod, and reached as far as its networks allow
	}
	if len(config.Searches)+len(config.Options) > 0 {
		p.template.Spec.DNSConfig = &config
	}
}

func (t *translation) addUpstreams(s *service, dns *podoptions.DNS) {
	for _, text := range s.DNS {
		server := cmp.Or(t.serviceAt(s, text), text)
		switch addr, err := netip.ParseAddr(text); {
		case text == "" || slices.Contains(dns.Upstreams, server): // an empty one is from a variable that is not set
		case err != nil || addr.Zone() != "":
			t.refuse(s.key("dns"), "%q is not an IP address: write one such as 9.9.9.9, without a port", text)
		case len(dns.Upstreams) == podoptions.MaxUpstreams:
			t.warn(s.key("dns"), "%s is never asked: only the first %d servers are", addr, podoptions.MaxUpstreams)
		default:
			dns.Upstreams = append(dns.Upstreams, server)
		}
	}
}

// serviceAt is the name of the service that has the fixed address on one of the networks of s; "": there is none.
func (t *translation) serviceAt(s *service, address string) string {
	all := t.project.AllServices()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for key := range s.pod.services[0].Networks {
			on := all[name].Networks[key]
			if on != nil && address != "" && (on.Ipv4Address == address || on.Ipv6Address == address) &&
				on.ServiceNameAliasEnabled() {
				return name
			}
		}
	}
	return ""
}

// addLinks adds the aliases of links that are written NAME:ALIAS. NAME itself resolves anyway.
func (t *translation) addLinks(s *service, dns *podoptions.DNS, key string, links []string) {
	for _, link := range links {
		name, alias, _ := strings.Cut(link, ":")
		if names := t.hostNames(s.key(key), name, alias); len(names) == 2 && name != alias {
			if dns.Links == nil {
				dns.Links = map[string]string{}
			}
			dns.Links[strings.ToLower(names[1])] = names[0]
		}
	}
}

func (t *translation) addExtraHosts(s *service) {
	options := &s.pod.options
	for _, written := range slices.Sorted(maps.Keys(s.ExtraHosts)) {
		for _, address := range s.ExtraHosts[written] {
			address = strings.TrimSpace(address)
			if addr, err := netip.ParseAddr(address); address != podoptions.HostGateway && (err != nil || addr.Zone() != "") {
				t.refuse(s.key("extra_hosts"), "%q of %q is not an IP address: write one, or host-gateway", address, written)
				continue
			}
			// Docker writes the text into /etc/hosts, where it may be several names.
			for _, name := range t.hostNames(s.key("extra_hosts"), strings.Fields(written)...) {
				if options.Hosts == nil {
					options.Hosts = map[string][]string{}
				}
				options.Hosts[name] = append(options.Hosts[name], address)
			}
		}
	}
}

// searchDomains are those of dns_search. A dot alone stands for none, in resolv.conf as in Docker.
func (t *translation) searchDomains(s *service) (domains []string) {
	for _, domain := range s.DNSSearch {
		if domain == "." {
			domains = append(domains, domain)
			continue
		}
		domains = append(domains, t.hostNames(s.key("dns_search"), strings.ToLower(domain))...)
	}
	return domains
}

func (t *translation) resolverOptions(s *service) (options []v1.PodDNSConfigOption) {
	for _, text := range strings.Fields(strings.Join(s.DNSOpts, " ")) {
		name, value, valued := strings.Cut(text, ":")
		switch {
		case name == "":
			t.refuse(s.key("dns_opt"), "%q is not an option of resolv.conf: write one such as ndots:1 or use-vc", text)
		case valued:
			options = append(options, v1.PodDNSConfigOption{Name: name, Value: &value})
		default:
			options = append(options, v1.PodDNSConfigOption{Name: name})
		}
	}
	return options
}
