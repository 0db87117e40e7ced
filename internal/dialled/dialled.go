// Package dialled tells a server which address its client has dialled. After destination NAT that is not the socket's.
package dialled

import (
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// Addr is the address that the client of an accepted TCP connection has dialled, without a zone; zero for other
// connections. Wrappers are looked through by their method NetConn, as [crypto/tls.Conn] has it.
func Addr(conn net.Conn) netip.Addr {
	tcp, ok := conn.LocalAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	local := tcp.AddrPort().Addr().Unmap().WithZone("")
	for {
		switch c := conn.(type) {
		case syscall.Conn:
			if before := original(c, local.Is4()); before.IsValid() {
				return before
			}
			return local
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return local
		}
	}
}

// original asks connection tracking. It is zero if that does not know the connection, which then was not translated.
func original(conn syscall.Conn, is4 bool) (addr netip.Addr) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return addr
	}
	// The option has one number in both families. The getters are chosen for the size of their results.
	err = raw.Control(func(fd uintptr) {
		if is4 {
			if sockaddr, err := unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST); err == nil {
				addr = netip.AddrFrom4([4]byte(sockaddr.Multiaddr[4:8]))
			}
		} else if info, err := unix.GetsockoptIPv6MTUInfo(int(fd), unix.SOL_IPV6, unix.SO_ORIGINAL_DST); err == nil {
			addr = netip.AddrFrom16(info.Addr.Addr)
		}
	})
	if err != nil {
		return netip.Addr{}
	}
	return addr
}
