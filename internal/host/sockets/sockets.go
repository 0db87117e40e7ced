// Package sockets is a machine's network stack as a peer uses it: [Kernel], or that of a simulated machine. Both pass
// one suite, in test/sim/internal/lan.
package sockets

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Stack opens sockets. Its methods may be called concurrently, and fail as those of package net do.
type Stack interface {
	Listen(ctx context.Context, options net.ListenConfig, network, address string) (net.Listener, error)
	ListenPacket(ctx context.Context, options net.ListenConfig, network, address string) (net.PacketConn, error)
	Dial(ctx context.Context, options net.Dialer, network, address string) (net.Conn, error)
	// SetUserTimeout ends a TCP connection of this stack when its data stays unacknowledged for so long. It ignores any
	// other connection.
	SetUserTimeout(conn net.Conn, d time.Duration) error
	// Addresses are those of all devices, IPv4 first.
	Addresses() ([]Address, error)
}

// Address is one that a device has.
type Address struct {
	netip.Prefix     // the address, with the length of its network
	Link         int // the index of the device
	// Tentative marks an IPv6 address that may be another machine's, and Temporary one that changes every day (RFC 8981).
	Tentative, Temporary bool
}

// OrKernel returns s, or [Kernel] if s is nil.
func OrKernel(s Stack) Stack {
	if s == nil {
		return Kernel{}
	}
	return s
}
