package announce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/sitewire"
)

const (
	ipv4Len, tcpLen           = 20, 20
	flagSYN, flagRST, flagACK = 0x02, 0x04, 0x10
)

// synProber begins TCP connections on a LAN, and resets them before they are established, so no application learns of
// them. It sends whole frames: this peer's own rules would translate a socket's packets, and they would not reach the holder.
type synProber struct {
	device int // its index
	mac    net.HardwareAddr
	from   netip.Addr // the device's
}

// probe tries IPv4 ports at the MAC addresses of their holders, for probeWait at most. A silent one has no result.
func (p synProber) probe(ctx context.Context, ports []netip.AddrPort, holders rivals) (map[netip.AddrPort]sitewire.Outcome, error) {
	reserved, source, err := reservePort(p.from)
	if err != nil {
		return nil, err
	}
	defer reserved.Close()
	socket, err := p.open(source.Port())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	context.AfterFunc(ctx, func() { socket.Close() }) // which ends the reading; nothing is left to be flushed
	first := rand.Uint32()
	for _, to := range ports {
		if err := send(socket, segment(p.mac, holders[to.Addr()], source, to, first, flagSYN)); err != nil {
			return nil, err
		}
	}
	outcomes := map[netip.AddrPort]sitewire.Outcome{}
	err = answer(socket, func(frame []byte) []byte {
		from, acknowledged, flags := readSegment(frame)
		switch {
		case !slices.Contains(ports, from) || acknowledged != first+1:
		case flags&flagRST != 0:
			outcomes[from] = sitewire.Refused
		case flags&flagSYN != 0:
			outcomes[from] = sitewire.Accepted
			return segment(p.mac, holders[from.Addr()], source, from, first+1, flagRST) // a firewall here may hide it from the kernel
		}
		return nil
	})
	return outcomes, err
}

// reservePort returns a port that no connection of the machine gets until the socket is closed.
func reservePort(addr netip.Addr) (*os.File, netip.AddrPort, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, netip.AddrPort{}, fmt.Errorf("reserve a port: %w", err)
	}
	var bound unix.Sockaddr
	if err = unix.Bind(fd, &unix.SockaddrInet4{Addr: addr.As4()}); err == nil {
		bound, err = unix.Getsockname(fd)
	}
	if err != nil {
		return nil, netip.AddrPort{}, errors.Join(fmt.Errorf("reserve a port: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "port"), netip.AddrPortFrom(addr, uint16(bound.(*unix.SockaddrInet4).Port)), nil
}

// open returns a socket to which only the TCP segments for one port come.
func (p synProber) open(port uint16) (*os.File, error) {
	return openFiltered(p.device, p.mac, unix.ETH_P_IP, "tcp", []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ethernetLen + 9}, // the protocol
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.IPPROTO_TCP, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, K: ethernetLen + ipv4Len + 2}, // an answer has no IP options
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(port), Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 256},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	})
}

// segment is an Ethernet frame with a TCP segment that has no data (RFC 9293, section 3.1).
func segment(mac, dst net.HardwareAddr, from, to netip.AddrPort, sequence uint32, flags byte) []byte {
	f := binary.BigEndian.AppendUint16(slices.Concat(dst, mac), unix.ETH_P_IP)
	f = append(f, 0x45, 0, 0, ipv4Len+tcpLen, 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0) // don't fragment; the TTL is 64
	f = append(append(f, from.Addr().AsSlice()...), to.Addr().AsSlice()...)
	f = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(f, from.Port()), to.Port())
	f = binary.BigEndian.AppendUint32(f, sequence)
	f = append(f, 0, 0, 0, 0, tcpLen/4<<4, flags, 0xff, 0xff, 0, 0, 0, 0)
	ip, tcp := f[ethernetLen:ethernetLen+ipv4Len], f[ethernetLen+ipv4Len:]
	binary.BigEndian.PutUint16(ip[10:], checksum(0, ip))
	binary.BigEndian.PutUint16(tcp[16:], checksum(unix.IPPROTO_TCP+tcpLen, ip[12:], tcp))
	return f
}

// readSegment returns zeros for a frame that is too short, or acknowledges nothing.
func readSegment(f []byte) (from netip.AddrPort, acknowledged uint32, flags byte) {
	if len(f) < ethernetLen+ipv4Len+tcpLen || f[ethernetLen+ipv4Len+13]&flagACK == 0 {
		return from, 0, 0
	}
	ip, tcp := f[ethernetLen:], f[ethernetLen+ipv4Len:]
	from = netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip[12:16])), binary.BigEndian.Uint16(tcp))
	return from, binary.BigEndian.Uint32(tcp[8:]), tcp[13]
}
