package network

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/lanlink"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Clean removes every trace of a [Network] from the machine: devices, routes, rules and the
// allocations in its Dir. Pods that still run lose their network. It must not be called
// while Run runs. Idempotent. Forwarding is left on: others may rely on it by now.
func Clean(ctx context.Context, dir string, log *slog.Logger) error {
	errs := []error{
		clienttunnel.Remove(), ReleasePorts(ctx),
		preferMainTable(netlink.FAMILY_V4, nil), preferMainTable(netlink.FAMILY_V6, nil),
	}
	links, err := overlay.Dump(netlink.LinkList)
	if err != nil {
		errs = append(errs, fmt.Errorf("list devices: %w", err))
	}
	for _, link := range links {
		name := link.Attrs().Name
		ours := name == anchorDevice || name == overlay.WireGuardDevice || name == overlay.VXLANDevice ||
			name == probeDevice || lanlink.IsOwnVLAN(link) ||
			link.Type() == "veth" && strings.HasPrefix(name, devicePrefix) && len(name) == len(deviceName(""))
		if ours {
			errs = append(errs, overlay.DeleteLink(name))
		}
	}
	for _, mark := range []netlink.RouteProtocol{overlay.PeerRoutes, localRoutes} {
		routes, err := overlay.Routes(mark)
		if err != nil {
			errs = append(errs, err)
		}
		for _, r := range routes {
			if err := netlink.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
				errs = append(errs, fmt.Errorf("remove route %s: %w", r.Dst, err))
			}
		}
	}
	var lacks []error
	families := []knftables.Family{knftables.IPv4Family, knftables.IPv6Family}
	for _, family := range families {
		if table, err := openTable(family, log); err == nil {
			errs = append(errs, table.Delete(ctx), closeFirewalls(ctx, family))
		} else {
			lacks = append(lacks, err)
		}
	}
	if len(lacks) == len(families) { // a kernel that lacks one has nothing of it to clean
		errs = append(errs, lacks...)
	}
	for _, path := range []string{ipamPath(dir), hostPortsPath(dir)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("remove pod addresses: %w", err))
		}
	}
	return errors.Join(errs...)
}
