package translate

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// fixedAddress stands in for an address that a service has on a network. No pod can have one. On the project's
// own networks it leads to the service all the same, see [translation.fixedAddresses]. Where other services name it, it
// also becomes the external IP of a Service, which is all that peers of earlier versions know.
func (t *translation) fixedAddress(s *service, network, path, address string) {
	if address == "" {
		return
	}
	mentions := t.mentionsOf(address)
	places := slices.Sorted(maps.Keys(mentions))
	mayListen := slices.ContainsFunc(places, func(place string) bool { return strings.HasPrefix(place, s.key("")) })
	// serviceAt has taken those in dns that share the network.
	unreached := slices.ContainsFunc(places, func(place string) bool { return strings.HasSuffix(place, ".dns") })
	kept := t.keeps(network, address)
	switch {
	case len(places) == 0 && !kept:
		t.warn(path, "a pod cannot have a fixed address: where a configuration file names %s, write the name %s",
			address, s.Name)
		if bool(t.project.Networks[network].External) || !strings.Contains(address, ":") { // few name an IPv6 one of their own
			t.plan.Unreached = append(t.plan.Unreached, fmt.Sprintf("%s (%s)", address, s.Name))
		}
	case len(places) == 0:
		t.note(path, "%s leads to the service, for this project's services only. The service cannot listen on that "+
			"address, and its connections come from the pod network", address)
	case mayListen || unreached || !kept:
		t.refuse(path, "a pod cannot have a fixed address, and %s is named in %s: write the name %s there; or, where only "+
			"an address will do, publish the port and write a peer's", address, listed(places), s.Name)
	default:
		t.addExternalIP(s.pod, address, t.portsAt(s, address, mentions))
		t.warn(path, "%s leads to the service. The service cannot listen on that address, and its connections come from "+
			"the pod network: name that if %s is to trust them", address, listed(places))
	}
}

// keeps tells whether a fixed address can lead to its service. One on an external network may be the LAN's.
func (t *translation) keeps(network, address string) bool {
	config := t.project.Networks[network]
	return !bool(config.External) && !isLAN(config) && t.isSpare(address)
}

// fixedAddresses are those of the pod's services that lead to it, sorted.
func (t *translation) fixedAddresses(p *pod) (all []string) {
	for _, s := range p.services {
		for network, settings := range s.Networks {
			if settings != nil && t.keeps(network, settings.Ipv4Address) {
				all = append(all, settings.Ipv4Address)
			}
		}
	}
	slices.Sort(all)
	return all
}

// isSpare tells an IPv4 address that is not known to be a peer's or a pod's.
func (t *translation) isSpare(address string) bool {
	addr, err := netip.ParseAddr(address)
	for _, node := range t.site.Nodes {
		pods, _ := netip.ParsePrefix(node.Spec.PodCIDR) // none contains nothing
		if pods.Contains(addr) || slices.Contains(t.site.Ports[node.Name].Addresses, addr) {
			return false
		}
	}
	return err == nil && addr.Is4() && addr.IsGlobalUnicast()
}

// portsAt are those that the service exposes, those that follow its address, and those that go without saying; sorted.
func (t *translation) portsAt(s *service, address string, mentions map[string][]string) []int32 {
	ports := append(t.exposedPorts(s), 53, 80, 443)
	withPort := regexp.MustCompile(regexp.QuoteMeta(address) + `[:#@](\d+)`) // # is dnsmasq's, and @ Unbound's
	for _, values := range mentions {
		for _, match := range withPort.FindAllStringSubmatch(strings.Join(values, " "), -1) {
			if port, err := strconv.ParseUint(match[1], 10, 16); err == nil && port > 0 {
				ports = append(ports, int32(port))
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func (t *translation) addExternalIP(p *pod, address string, ports []int32) {
	svc := &v1.Service{ObjectMeta: t.metaFor(p, t.serviceName(p, "at-"+plainLabel(address))), Spec: v1.ServiceSpec{
		Selector: p.selector(), ExternalIPs: []string{address}, IPFamilies: []v1.IPFamily{v1.IPv4Protocol},
		PublishNotReadyAddresses: true, // a container of Docker is reached whatever its health
	}}
	for _, port := range ports {
		for _, protocol := range []v1.Protocol{v1.ProtocolTCP, v1.ProtocolUDP} {
			svc.Spec.Ports = append(svc.Spec.Ports, v1.ServicePort{
				Name:     strings.ToLower(fmt.Sprintf("%s-%d", protocol, port)),
				Protocol: protocol, Port: port, TargetPort: intstr.FromInt32(port),
			})
		}
	}
	t.add(svc)
}

// mentionsOf returns the values of the keys that have the IP address in them, by their paths.
func (t *translation) mentionsOf(address string) map[string][]string {
	before, after := `[^0-9.]`, `[^0-9]`
	if strings.Contains(address, ":") {
		before, after = `[^0-9a-f]`, `[^0-9a-f]`
	}
	whole := regexp.MustCompile(`(?i)(^|` + before + `)` + regexp.QuoteMeta(address) + `($|` + after + `)`)
	texts := map[string][]string{}
	for _, s := range t.services() {
		texts[s.key("command")], texts[s.key("entrypoint")] = s.Command, s.Entrypoint
		if t.serviceAt(s, address) == "" { // else that service is asked, by its name
			texts[s.key("dns")] = s.DNS
		}
		texts[s.key("extra_hosts")] = s.ExtraHosts.AsList("=")
		texts[s.key("labels")] = slices.Collect(maps.Values(s.Labels))
		if s.HealthCheck != nil {
			texts[s.key("healthcheck")] = s.HealthCheck.Test
		}
		for name, value := range s.Environment {
			if value != nil {
				texts[s.key("environment."+name)] = []string{*value}
			}
		}
	}
	for name, config := range t.project.Configs {
		texts["configs."+name] = []string{config.Content}
	}
	maps.DeleteFunc(texts, func(_ string, values []string) bool { return !slices.ContainsFunc(values, whole.MatchString) })
	return texts
}
