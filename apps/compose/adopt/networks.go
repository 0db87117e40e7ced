package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// network is what the engine says of one.
type network struct {
	Driver   string
	Internal bool
	Options  struct{ Parent string }
	IPAM     struct {
		Config []struct{ Subnet, Gateway, IPRange string }
	}
}

// checkNetworks tells what changes for the services on a LAN.
func (a *Adoption) checkNetworks(ctx context.Context, plan *compose.Plan) error {
	for _, key := range slices.Sorted(maps.Keys(a.model.Networks)) {
		config := a.model.Networks[key]
		a.checkAddresses(plan, key)
		if a.engine == nil || !bool(config.External) {
			continue
		}
		var n network
		if err := a.engine.get(ctx, "/networks/"+config.Name, nil, &n); err != nil && !errors.Is(err, errNotFound) {
			return err
		}
		if n.Driver == "macvlan" || n.Driver == "ipvlan" {
			a.checkExternal(plan, key, n)
		}
	}
	return nil
}

// checkAddresses tells of the addresses on a network that the files do not fix. A stopped container has none to keep.
func (a *Adoption) checkAddresses(plan *compose.Plan, key string) {
	for _, given := range plan.OnLAN {
		if given.Network != a.model.Networks[key].Name || !given.Address.Is4() {
			continue
		}
		service, path := a.model.Services[given.Service], "services."+given.Service+".networks."+key
		settings := cmp.Or(service.Networks[key], &types.ServiceNetworkConfig{})
		if settings.Ipv4Address == "" {
			find(plan, compose.Warning, path, "it may have had another address than %s in %s: if devices name that one, "+
				"set ipv4_address, and run `up -d`", given.Address, a.from)
		}
		if cmp.Or(settings.MacAddress, service.MacAddress) == "" {
			find(plan, compose.Note, path, "it gets another MAC address than in %s: if your router has rules for that one, "+
				"set mac_address", a.from)
		}
	}
}

// checkExternal compares an external network with the LAN that it is in the engine. The files have nothing of that.
func (a *Adoption) checkExternal(plan *compose.Plan, key string, n network) {
	name, path := a.model.Networks[key].Name, "networks."+key+".external"
	if a.lacksAddress(plan, key) {
		if entry := compose.OnNetwork(name); !slices.Contains(plan.Unreached, entry) {
			plan.Unreached = append(plan.Unreached, entry)
		}
		find(plan, compose.Warning, path, "%s is a %s network, and here the LAN will not reach its services. In place of "+
			"external, write %s", name, n.Driver, n.declaration())
	}
	rerouted := func(given compose.LANAddress) bool {
		return given.Network == name && given.Gateway != n.gatewayFor(given.Address)
	}
	if slices.ContainsFunc(plan.OnLAN, rerouted) { // perhaps past a VPN
		find(plan, compose.Refusal, path, "%s has another gateway in %s than its services would get here. In place of "+
			"external, write %s", name, a.from, n.declaration())
	}
}

// lacksAddress tells whether a service on the network has no address there in the plan.
func (a *Adoption) lacksAddress(plan *compose.Plan, key string) bool {
	for name, service := range a.model.Services {
		its := func(given compose.LANAddress) bool {
			return given.Service == name && given.Network == a.model.Networks[key].Name
		}
		if _, on := service.Networks[key]; on && !slices.ContainsFunc(plan.OnLAN, its) {
			return true
		}
	}
	return false
}

// gatewayFor returns that of a container with this address; zero: it has none.
func (n network) gatewayFor(addr netip.Addr) netip.Addr {
	for _, pool := range n.IPAM.Config {
		if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil && subnet.Contains(addr) && !n.Internal {
			named, _ := netip.ParseAddr(pool.Gateway) // zero if there is none
			return cmp.Or(named, subnet.Masked().Addr().Next())
		}
	}
	return netip.Addr{}
}

// declaration is the network as a Compose file writes it, on one line.
func (n network) declaration() string {
	var pools []string
	for _, pool := range n.IPAM.Config {
		text := fmt.Sprintf("subnet: %q", pool.Subnet)
		if pool.Gateway != "" {
			text += fmt.Sprintf(", gateway: %q", pool.Gateway)
		}
		if pool.IPRange != "" {
			text += fmt.Sprintf(", ip_range: %q", pool.IPRange)
		}
		pools = append(pools, "{"+text+"}")
	}
	internal := ""
	if n.Internal {
		internal = ", internal: true"
	}
	return fmt.Sprintf("{driver: %s, driver_opts: {parent: %q}, ipam: {config: [%s]}%s}",
		n.Driver, n.Options.Parent, strings.Join(pools, ", "), internal)
}
