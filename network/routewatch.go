package network

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// Repairs follow changes at once, and once a second when a program keeps undoing them.
const repairBurst, repairEvery = 10, time.Second

// watchRouting calls changed after the kernel has reported a change that may need a repair, until ctx ends.
func watchRouting(ctx context.Context, changed func()) error {
	monitor, err := openRoutingMonitor()
	if err != nil {
		return err
	}
	defer monitor.Close()
	defer context.AfterFunc(ctx, func() { monitor.Close() })()
	changed() // for what was before the monitor
	limit := rate.NewLimiter(rate.Every(repairEvery), repairBurst)
	var due time.Time // of the call for what has been read; zero: there is none
	for buf := make([]byte, 1<<15); ; {
		n, err := monitor.Read(buf)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			due = time.Time{}
			changed()
		case err != nil && !errors.Is(err, unix.ENOBUFS): // which says that reports were lost
			return fmt.Errorf("read changes of routes: %w", err)
		case due.IsZero() && (err != nil || anyNeedsRepair(buf[:n])):
			const settle = 20 * time.Millisecond // changes come in bursts
			due = time.Now().Add(max(settle, limit.Reserve().Delay()))
		}
		if err := monitor.SetReadDeadline(due); err != nil && ctx.Err() == nil {
			return fmt.Errorf("read changes of routes: %w", err)
		}
	}
}

func openRoutingMonitor() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink socket: %w", err)
	}
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE |
		unix.RTMGRP_IPV4_RULE | 1<<(unix.RTNLGRP_IPV6_RULE-1)
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		return nil, errors.Join(fmt.Errorf("listen to changes of routes: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "routing notifications"), nil
}

func anyNeedsRepair(datagram []byte) bool {
	messages, err := syscall.ParseNetlinkMessage(datagram)
	return err != nil || slices.ContainsFunc(messages, needsRepair)
}

// needsRepair leaves out what a busy machine reports all the time: other programs' routes and devices, and new pods.
// IPv4 does not report the routes that go with a device or an address, so those events count too.
func needsRepair(m syscall.NetlinkMessage) bool {
	switch kind := m.Header.Type; {
	case kind == unix.RTM_NEWRULE || kind == unix.RTM_DELRULE: // a VPN's new rule may stand before ours
		return true
	case kind == unix.RTM_NEWLINK && len(m.Data) >= unix.SizeofIfInfomsg: // also just before a device is deleted
		link, name := nl.DeserializeIfInfomsg(m.Data), attribute(m, unix.IFLA_IFNAME)
		wentDown := link.Change != math.MaxUint32 && link.Change&^link.Flags&unix.IFF_UP != 0
		return wentDown && (bytes.HasPrefix(name, []byte(devicePrefix)) || bytes.HasPrefix(name, []byte("rookery")))
	case kind == unix.RTM_NEWROUTE && len(m.Data) >= unix.SizeofRtMsg:
		// The machine has an address again, and so the routes of the backend direct can return.
		return nl.DeserializeRtMsg(m.Data).Type == unix.RTN_LOCAL
	case kind == unix.RTM_DELROUTE && len(m.Data) >= unix.SizeofRtMsg:
		route, table := nl.DeserializeRtMsg(m.Data), attribute(m, unix.RTA_TABLE)
		protocol := netlink.RouteProtocol(route.Protocol)
		return protocol == localRoutes || protocol == overlay.PeerRoutes || route.Type == unix.RTN_LOCAL ||
			len(table) == 4 && clienttunnel.OwnsTable(int(binary.NativeEndian.Uint32(table)))
	}
	return false
}

// attribute is nil if the message has none of that kind, or cannot be read.
func attribute(m syscall.NetlinkMessage, kind uint16) []byte {
	all, _ := syscall.ParseNetlinkRouteAttr(&m)
	for _, a := range all {
		if a.Attr.Type == kind {
			return a.Value
		}
	}
	return nil
}
