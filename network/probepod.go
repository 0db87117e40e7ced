package network

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/clienttunnel"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const (
	probeDevice = "rookery-probe"
	// probePort is the UDP port of the probe's pod.
	probePort = 4282
	// Probes go to mirrorPorts ports from firstMirrorPort on, in turn. So each is a new connection, which meets the
	// rules as they are now.
	firstMirrorPort, mirrorPorts = clienttunnel.MirrorPort, 512
)

// probeAddress is that of the probe's pod: the network address of a peer's range, which no other pod gets.
func probeAddress(pods netip.Prefix) netip.Addr { return pods.Masked().Addr() }

// fromProbes matches what comes from the [probeAddress] of any peer.
func fromProbes(f Family) string {
	hostBits := prefix(f.PodCIDR).Mask
	for i := range hostBits {
		hostBits[i] ^= 0xff
	}
	mask, _ := netip.AddrFromSlice(hostBits)
	return fmt.Sprintf("%[1]s saddr %[2]s %[1]s saddr & %[3]s == %[4]s",
		f.Table(), f.ClusterCIDR.Masked(), mask, netip.PrefixFrom(mask, 0).Masked().Addr())
}

// mirrorRules send probes back as a Service whose endpoint is its client would: DNAT, the forward hook, SNAT. So the
// kernel answers them, also while the daemon is starved or restarts.
func mirrorRules(s nft.State, f Family) {
	ip, pod, probes := f.Table(), probeAddress(f.PodCIDR), fromProbes(f)
	s.Chains["probe-prerouting"] = nft.Chain{
		Hook: &nft.Hook{Type: knftables.NATType, Hook: knftables.PreroutingHook, Priority: "-110"},
		Rules: []string{fmt.Sprintf("udp dport %d-%d %s %s daddr %s-%s dnat to %[4]s saddr : %[7]d",
			firstMirrorPort, firstMirrorPort+mirrorPorts-1, probes, ip, pod, f.Own(), probePort)},
	}
	s.Chains["probe-postrouting"] = nft.Chain{
		Hook: &nft.Hook{Type: knftables.NATType, Hook: knftables.PostroutingHook, Priority: "90"},
		Rules: []string{
			fmt.Sprintf("ct status dnat %s saddr %s snat to %s fully-random", ip, pod, f.Own()),
			fmt.Sprintf("ct status dnat %s snat to %s fully-random", probes, pod),
		},
	}
}

// probePod is a network namespace with one UDP socket. Go does not poll the socket, so an answer wakes nothing.
type probePod struct {
	family Family
	ns     netns.NsHandle
	socket int
}

func openProbePod(f Family) (*probePod, error) {
	if err := overlay.DeleteLink(probeDevice); err != nil { // of a daemon that was killed just now
		return nil, err
	}
	ns, _, leave, err := namespace()
	if err != nil {
		return nil, fmt.Errorf("make a network namespace: %w", err)
	}
	leave()
	p := &probePod{family: f, ns: ns}
	domain, all := unix.AF_INET, netip.IPv4Unspecified()
	if f.Own().Is6() {
		domain, all = unix.AF_INET6, netip.IPv6Unspecified()
	}
	if err := inNamespace(ns, func() (err error) {
		p.socket, err = unix.Socket(domain, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, errors.Join(fmt.Errorf("open a UDP socket: %w", err), ns.Close())
	}
	if err := unix.Bind(p.socket, sockaddr(all, probePort)); err != nil {
		return nil, errors.Join(fmt.Errorf("bind a UDP socket: %w", err), p.close())
	}
	// A route with a smaller MTU fragments a large probe, which then needs no ICMP. IPv6 has only that.
	if err := unix.SetsockoptInt(p.socket, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DONT); err != nil {
		return nil, errors.Join(fmt.Errorf("allow fragments: %w", err), p.close())
	}
	return p, nil
}

// room is the payload of a probe that fills an MTU.
func (p *probePod) room(mtu int) int {
	const overIPv4, overIPv6 = 28, 48 // with the UDP header
	if p.family.Own().Is6() {
		return min(mtu, ethernet) - overIPv6
	}
	return min(mtu, ethernet) - overIPv4
}

// connect attaches it as any pod. Idempotent.
func (p *probePod) connect() error {
	addrs, own := []netip.Addr{probeAddress(p.family.PodCIDR)}, []netip.Addr{p.family.Own()}
	return veth{device: probeDevice, addrs: addrs, own: own, mtu: ethernet}.connect(fmt.Sprint("/proc/self/fd/", int(p.ns)))
}

func (p *probePod) close() error { return errors.Join(unix.Close(p.socket), p.ns.Close()) }

func (p *probePod) send(to netip.Addr, port int, data []byte) error {
	return unix.Sendto(p.socket, data, 0, sockaddr(to, port))
}

// drain passes on the datagrams that have arrived. It does not block.
func (p *probePod) drain(each func(from netip.Addr, data []byte)) error {
	var buf [4096]byte
	for range 1024 { // more than the socket holds
		n, from, err := unix.Recvfrom(p.socket, buf[:], 0)
		if errors.Is(err, unix.EAGAIN) {
			break
		} else if err != nil {
			return err
		}
		switch from := from.(type) {
		case *unix.SockaddrInet4:
			each(netip.AddrFrom4(from.Addr), buf[:n])
		case *unix.SockaddrInet6:
			each(netip.AddrFrom16(from.Addr), buf[:n])
		}
	}
	return nil
}

func sockaddr(a netip.Addr, port int) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4(), Port: port}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), Port: port}
}
