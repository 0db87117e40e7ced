package translate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

const noMACAddress = "a pod has a MAC address of its own, which no other machine sees"

// reportNetworks tells what is not kept of the networks that enabled services are on, unless those are on a LAN.
func (t *translation) reportNetworks() {
	for key, config := range t.project.Networks {
		used := slices.ContainsFunc(t.services(), func(s *service) bool {
			_, on := s.Networks[key]
			return on && !t.onLAN(s.ServiceConfig, key)
		})
		if used {
			t.reportNetwork("networks."+key+".", config)
		}
		if used && bool(config.External) && t.looksLikeLAN(key, config.Name) {
			t.warn("networks."+key+".external", "if %s is a macvlan or ipvlan network in Docker, the LAN will not reach "+
				"its services: here it is an ordinary network of the cluster. %s", config.Name, compose.LANAdvice)
			if namedLikeLAN(key, config.Name) { // else it is the address that is named
				t.plan.Unreached = append(t.plan.Unreached, compose.OnNetwork(config.Name))
			}
		}
	}
	slices.Sort(t.plan.Unreached)
}

// looksLikeLAN guesses the driver of an external network, which the files do not have: by the usual names, also of
// Unraid and QNAP, and by a service's fixed address on it.
func (t *translation) looksLikeLAN(key, name string) bool {
	return name != hostNetwork && (namedLikeLAN(key, name) || slices.ContainsFunc(t.services(), func(s *service) bool {
		at, on := s.Networks[key]
		return on && s.MacAddress != "" || at != nil && at.Ipv4Address+at.Ipv6Address+at.MacAddress != ""
	}))
}

func namedLikeLAN(key, name string) bool {
	return regexp.MustCompile(`(?i)vlan|(^|[^a-z])(lan|qnet|(br|eth|bond)[0-9]+)($|[^a-z])`).MatchString(key + " " + name)
}

func (t *translation) reportNetwork(path string, config types.NetworkConfig) {
	switch config.Driver {
	case "", "default", bridgeNetwork, "overlay", hostNetwork:
	case "macvlan", "ipvlan":
		t.warn(path+"driver", "without a parent it is on no LAN, as in Docker: name one, such as driver_opts: {parent: eth0}")
	default:
		t.warn(path+"driver", "the driver %q is not used: this is an ordinary network of the cluster", config.Driver)
	}
	if len(config.DriverOpts) > 0 {
		t.warn(path+"driver_opts", "these options are not applied: the network is not a bridge, but part of the pod network")
	}
	if len(config.Ipam.Config)+len(config.Ipam.Options) > 0 || config.Ipam.Driver != "" && config.Ipam.Driver != "default" {
		t.warn(path+"ipam", "pods get their addresses from the cluster's pod network (pod-cidr, by default 10.42.0.0/16): "+
			"name that where a service trusts this subnet")
	}
	if config.EnableIPv4 != nil && !*config.EnableIPv4 {
		t.warn(path+"enable_ipv4", "pods have an address of each IP family of the cluster")
	}
}

// reportAttachments tells what is not kept of the way in which a service is on its networks.
func (t *translation) reportAttachments(s *service) {
	if strings.HasPrefix(s.NetworkMode, "ns:") {
		t.refuse(s.key("network_mode"), "a pod cannot join a network namespace by its path: use host, or service:NAME")
	}
	placed := s.Deploy != nil && (s.Deploy.Mode == "global" || len(s.Deploy.Placement.Constraints) > 0)
	if s.NetworkMode == hostNetwork && !placed && len(t.site.Peers) > 1 && len(s.pod.peers) != 1 {
		t.note(s.key("network_mode"), "it answers at the site's address, and at that of the peer that runs it, which may "+
			"change; `rookery status` names ports that answer only there. To choose the peer, set "+
			"deploy.placement.constraints: [node.hostname == %s]", cmp.Or(t.site.Local, t.site.Peers[0]))
	}
	onLAN := func(key string) bool { return t.onLAN(s.ServiceConfig, key) }
	if s.MacAddress != "" && !slices.ContainsFunc(s.NetworksByPriority(), onLAN) {
		t.warn(s.key("mac_address"), noMACAddress)
	}
	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		settings := s.Networks[key]
		if settings == nil {
			continue
		}
		path := s.key("networks." + key + ".")
		if !onLAN(key) {
			t.fixedAddress(s, key, path+"ipv4_address", settings.Ipv4Address)
			t.fixedAddress(s, key, path+"ipv6_address", settings.Ipv6Address)
		}
		if settings.MacAddress != "" && !onLAN(key) {
			t.warn(path+"mac_address", noMACAddress)
		}
		for name, set := range map[string]bool{
			"interface_name": settings.InterfaceName != "" && settings.InterfaceName != "eth0" && !onLAN(key),
			"link_local_ips": len(settings.LinkLocalIPs) > 0,
			"driver_opts":    len(settings.DriverOpts) > 0,
		} {
			if set {
				t.warn(path+name, "this is not applied: a pod has one interface, eth0, for all networks that are not on a LAN")
			}
		}
	}
}
