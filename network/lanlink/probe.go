package lanlink

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// Probe returns the MAC addresses of those who answer for some addresses in the subnets of the devices. It asks from
// an interface like a pod's, since a device does not hear Docker's macvlan containers on itself.
func Probe(ctx context.Context, devices podoptions.LANDevices, addrs []netip.Addr) (map[netip.Addr]string, error) {
	all := map[netip.Addr]string{}
	for _, device := range devices.Devices {
		var lan podoptions.LAN
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
			subnet := device.SubnetWith(addr)
			if subnet.IsValid() {
				lan.Addresses = append(lan.Addresses, netip.PrefixFrom(addr, subnet.Bits()))
			}
			return subnet.IsValid()
		})
		if len(lan.Addresses) == 0 {
			continue
		}
		found, err := probeAs(ctx, lan, podoptions.LANDevices{Devices: []podoptions.LANDevice{device}})
		if err != nil {
			return nil, err
		}
		for addr, mac := range found {
			all[addr] = mac.String()
		}
	}
	return all, nil
}

// probeAs makes the interface in a namespace of its own. In the machine's, it would answer for the machine's addresses.
func probeAs(ctx context.Context, lan podoptions.LAN, devices podoptions.LANDevices) (_ answers, err error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, ns.Unplug(), ns.Close()) }()
	lan.Interface = newName
	l := &Link{LAN: lan, pod: ns}
	if err := l.findParent(devices); err != nil {
		return nil, err
	}
	if _, err := l.addNew(); err != nil {
		return nil, err
	}
	return l.askTwice(ctx, l.rivals)
}
