// Package addresses says where this peer and the others are: the advertised address, that of the other IP family, and
// the one under the pod network. It joins what gossip, the peer records and the machine say.
package addresses

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

// Gossip knows the current addresses. [cluster.Members] is one.
type Gossip interface {
	Address() netip.Addr
	OtherAddress() netip.Addr
	Member(name string) (cluster.Member, bool)
}

// Records are the peers of the cluster. [cluster.Registry] has them.
type Records interface {
	Peer(name string) (cluster.Peer, error)
}

// Local finds this machine's addresses without gossip, which asks it. All fields but Sockets are required.
type Local struct {
	Name     string     // of this peer
	Address  netip.Addr // with which the daemon has started
	Settings identity.Settings
	Records  Records
	Sockets  sockets.Stack // nil: the kernel's
}

// Devices are the machine's.
func (l Local) Devices() cluster.Devices {
	return cluster.Devices{Sockets: l.Sockets, Own: l.Settings.Networks()}
}

// Book knows the addresses of all peers. Its methods may be called concurrently.
type Book struct {
	local  Local
	gossip Gossip
	log    *slog.Logger
}

// New returns a book that remembers nothing itself.
func New(local Local, gossip Gossip, log *slog.Logger) *Book {
	return &Book{local: local, gossip: gossip, log: log}
}

// Self is this peer's record with only the name and the addresses, which are cheap to tell.
func (b *Book) Self() cluster.Peer {
	addr, other := b.gossip.Address(), b.gossip.OtherAddress()
	if !addr.IsValid() {
		addr = b.local.Address
		var err error
		if other, err = b.local.Other(addr, netip.Addr{}); err != nil {
			b.log.Warn("this machine's address of the other IP family is not known", "err", err)
			other = b.local.recordedOther()
		}
	}
	return cluster.Peer{Name: b.local.Name, Address: addr, OtherAddress: other}
}

// Underlay is the address under the pod network: the advertised one, or another one of this machine where a router
// passes that on, or the loopback's while there is none. After a power failure the router may be up later than the
// machines.
func (b *Book) Underlay() netip.Addr {
	advertised := b.Self().Address
	have, err := sockets.OrKernel(b.local.Sockets).Addresses()
	if err != nil || slices.ContainsFunc(have, func(a sockets.Address) bool { return a.Addr() == advertised }) {
		return advertised
	}
	lasting, err := b.local.Devices().Addresses()
	if err != nil {
		return advertised
	}
	for _, a := range lasting {
		if a.Is4() == advertised.Is4() {
			return a
		}
	}
	if advertised.Is4() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.IPv6Loopback()
}

// Of is where a peer of that name is, of both IP families where the cluster has both.
func (b *Book) Of(name string) []netip.Addr {
	m, ok := b.gossip.Member(name)
	if !ok || !m.Address.IsValid() {
		return nil
	}
	r, err := b.local.Records.Peer(name) // for its other address, which gossip does not know
	if err != nil {
		r = cluster.Peer{}
	}
	r.Address = m.Address
	return OfRecord(r, b.local.Settings)
}

// Current is where gossip says that a peer is now.
func (b *Book) Current(name string) (netip.Addr, bool) {
	m, ok := b.gossip.Member(name)
	return m.Address, ok && m.Address.IsValid()
}

// Advertised is where the others reach this peer.
func (b *Book) Advertised() netip.Addr { return b.Self().Address }

// ForJoin is what a machine that joins is told to dial: the host, with the port unless that is the default one.
func (b *Book) ForJoin(port uint16) string {
	host := b.Advertised().String()
	if port != cluster.DefaultPort {
		return net.JoinHostPort(host, strconv.Itoa(int(port)))
	}
	return host
}

// Listening are this peer's addresses with a port.
func (b *Book) Listening(port uint16) (all []netip.AddrPort) {
	for _, a := range OfRecord(b.Self(), b.local.Settings) {
		all = append(all, netip.AddrPortFrom(a, port))
	}
	return all
}

// Other is this machine's address of the cluster's other IP family; zero if the cluster has
// none but that of addr, or this machine has none. The current one stays, after a restart
// that of the record.
func (l Local) Other(addr, current netip.Addr) (netip.Addr, error) {
	if !current.IsValid() {
		current = l.recordedOther()
	}
	for _, r := range l.Settings.Ranges() {
		if r.PodCIDR.Addr().Is4() == addr.Is4() {
			continue
		}
		return l.Devices().OtherAddress(addr, current)
	}
	return netip.Addr{}, nil
}

// recordedOther is the address of the other IP family in this peer's record; zero if it has
// none, or there is no record yet.
func (l Local) recordedOther() netip.Addr {
	record, err := l.Records.Peer(l.Name)
	if err != nil {
		return netip.Addr{}
	}
	return record.OtherAddress
}

// OfRecord are the addresses in a peer's record, of the cluster's first IP family before the other.
func OfRecord(r cluster.Peer, made identity.Settings) []netip.Addr {
	switch first, other := r.Address, r.OtherAddress; {
	case !other.IsValid() || other.Is4() == first.Is4(): // a moment after the first has become another one
		return []netip.Addr{first}
	case other.Is4() == made.PodCIDR.Addr().Is4():
		return []netip.Addr{other, first}
	default:
		return []netip.Addr{first, other}
	}
}

// OfNode are the addresses in a peer's record as its Node has them.
func OfNode(self cluster.Peer, made identity.Settings) (all []corev1.NodeAddress) {
	for _, a := range OfRecord(self, made) {
		all = append(all, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.String()})
	}
	return append(all, corev1.NodeAddress{Type: corev1.NodeHostName, Address: self.Name})
}
