package machine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"

	v1 "k8s.io/api/core/v1"
	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/announce"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

// podNetwork implements peer.PodNetwork, for one IP family.
type podNetwork struct {
	packetsOf
	cfg    network.Config
	family network.Family
	ready  chan struct{}
}

func (n *podNetwork) Run(ctx context.Context) error {
	close(n.ready)
	<-ctx.Done()
	return nil
}

func (n *podNetwork) Attach(ctx context.Context, uid string, _ int, _ []v1.ContainerPort) (_ []netip.Addr, err error) {
	var addr netip.Addr
	err = n.change(func() {
		for addr = n.family.Own().Next(); slices.Contains(slices.Collect(maps.Values(n.pods)), addr); {
			addr = addr.Next()
		}
		addr = cmp.Or(n.pods[uid], addr)
		n.pods[uid] = addr
	})
	if err == nil {
		err = n.cfg.Admission.Admit(ctx)
	}
	return []netip.Addr{addr}, err
}

func (n *podNetwork) Detach(_ context.Context, uid string) error {
	return n.change(func() { delete(n.pods, uid) })
}

// Unplug does nothing: pods send no packets here.
func (*podNetwork) Unplug(string) error { return nil }

func (n *podNetwork) Reconcile(ctx context.Context, keep func(uid string) bool) (err error) {
	for uid := range n.Addresses() {
		if !keep(uid) {
			err = errors.Join(err, n.Detach(ctx, uid))
		}
	}
	return err
}

func (n *podNetwork) Addresses() map[string][]netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := map[string][]netip.Addr{}
	for uid, addr := range n.pods {
		all[uid] = []netip.Addr{addr}
	}
	return all
}

func (n *podNetwork) PodAt(addr netip.Addr) string {
	for uid, own := range n.Addresses() {
		if own[0] == addr {
			return uid
		}
	}
	return ""
}

func (n *podNetwork) SetPeers(_ context.Context, peers []overlay.Peer) error {
	return n.change(func() { n.peers = slices.Clone(peers) })
}

func (n *podNetwork) Apply(_ context.Context, _ knftables.Family, section string, state nft.State) error {
	return n.change(func() { n.sections[section] = state })
}

func (n *podNetwork) Patch(_ context.Context, _ knftables.Family, section string, patch nft.Patch) error {
	return n.change(func() { n.sections[section].Apply(patch) })
}

func (n *podNetwork) Remote(addr netip.Addr) bool {
	return n.family.ClusterCIDR.Contains(addr) && !n.family.PodCIDR.Contains(addr)
}

func (n *podNetwork) Ready() <-chan struct{}             { return n.ready }
func (n *podNetwork) Own() []netip.Addr                  { return []netip.Addr{n.family.Own()} }
func (n *podNetwork) Backend() string                    { return cmp.Or(n.cfg.Backend, "wireguard") }
func (n *podNetwork) DNSPort() uint16                    { return n.cfg.DNSPort }
func (n *podNetwork) ProxyAddress(netip.Addr) netip.Addr { return n.family.Own() }

// There are no devices that could be changed or be unwell.

func (*podNetwork) SetAddress(context.Context, netip.Addr) error  { return nil }
func (*podNetwork) Use(context.Context, string) error             { return nil }
func (*podNetwork) SetPublishing(context.Context, bool) error     { return nil }
func (*podNetwork) SetAnnouncer(*announce.Announcer)              {}
func (*podNetwork) RouteResolver(string, int) (netip.Addr, error) { return netip.Addr{}, nil }
func (*podNetwork) Silent() ([]string, error)                     { return nil, nil }
func (*podNetwork) Paths(context.Context, bool) []network.Path    { return nil }
func (*podNetwork) Masqueraded() []overlay.Peer                   { return nil }
func (*podNetwork) PublishingErr() error                          { return nil }
func (*podNetwork) StandInsErr() error                            { return nil }

// Nor can anybody connect from inside a pod.

func (*podNetwork) Inside(context.Context, string, func(network.Dial)) error {
	return errors.ErrUnsupported
}

func (*podNetwork) DialFrom(context.Context, string, string, netip.AddrPort) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
