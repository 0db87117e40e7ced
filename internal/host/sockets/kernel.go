package sockets

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Kernel is the [Stack] of this process's network namespace.
type Kernel struct{}

// Listen implements Stack.
func (Kernel) Listen(ctx context.Context, options net.ListenConfig, network, address string) (net.Listener, error) {
	return options.Listen(ctx, network, address)
}

// ListenPacket implements Stack.
func (Kernel) ListenPacket(ctx context.Context, options net.ListenConfig, network, address string) (net.PacketConn, error) {
	return options.ListenPacket(ctx, network, address)
}

// Dial implements Stack.
func (Kernel) Dial(ctx context.Context, options net.Dialer, network, address string) (net.Conn, error) {
	return options.DialContext(ctx, network, address)
}

// SetUserTimeout implements Stack.
func (Kernel) SetUserTimeout(conn net.Conn, d time.Duration) error {
	return SetTCP(conn, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// SetTCP sets an option of one of the kernel's TCP connections. It ignores any other connection.
func SetTCP(conn net.Conn, option, value int) error {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	return SetRawTCP(raw, option, value)
}

// SetRawTCP is [SetTCP] for the Control function of a listener or a dialer.
func SetRawTCP(raw syscall.RawConn, option, value int) error {
	var refused error
	err := raw.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, option, value) })
	return errors.Join(err, refused)
}

// Addresses implements Stack.
func (Kernel) Addresses() (all []Address, _ error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		list, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
		if err != nil {
			return nil, fmt.Errorf("list network addresses: %w", err)
		}
		for _, x := range list {
			addr, ok := netip.AddrFromSlice(x.IP)
			if !ok {
				continue
			}
			addr = addr.Unmap()
			ones, bits := x.Mask.Size()
			all = append(all, Address{
				Prefix: netip.PrefixFrom(addr, addr.BitLen()-(bits-ones)), Link: x.LinkIndex,
				Tentative: addr.Is6() && x.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0,
				Temporary: addr.Is6() && x.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED) != 0,
			})
		}
	}
	return all, nil
}

// dump asks again when the list changed meanwhile, as it does while pods are made. Of a list
// that never stays the same, what was there last is good enough: it is looked at again soon.
func dump[T any](list func() ([]T, error)) (out []T, err error) {
	for range 10 { // changes come in bursts; ten whole lists outlast one
		if out, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return out, err
		}
	}
	return out, nil
}
