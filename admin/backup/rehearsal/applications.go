package rehearsal

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/cluster"
)

const (
	servicesPrefix = "/registry/services/"
	// maxPorts is how many ports of applications are tried at each peer. One answer is enough.
	maxPorts = 16
)

// portsOf returns the TCP ports at which a stored Service answers on all addresses of the peers.
func portsOf(stored []byte) (numbers []uint16) {
	obj, _, _ := scheme.Codecs.UniversalDeserializer().Decode(stored, nil, nil) // what is damaged, the restore reports
	svc, is := obj.(*corev1.Service)
	if !is {
		return nil
	}
	ports := published.NodePorts(svc)
	if published.Is(svc) {
		ports, _ = published.Of(svc) // with an error, no peer has published any
	}
	for _, p := range ports {
		if p.Protocol == corev1.ProtocolTCP && p.Everywhere() {
			numbers = append(numbers, p.First)
		}
	}
	return numbers
}

// applicationsOf returns each of the first ports at each peer that runs pods.
func applicationsOf(peers []cluster.Peer, ports []uint16) (all []netip.AddrPort) {
	for _, p := range peers {
		for _, port := range ports[:min(len(ports), maxPorts)] {
			if !p.Witness && p.Address.IsValid() {
				all = append(all, netip.AddrPortFrom(p.Address, port))
			}
		}
	}
	return all
}

// checkApplications returns [Alive] if another machine takes a connection for one of the site's applications. Pods
// outlive a daemon that is stopped.
func (s Site) checkApplications(ctx context.Context) error {
	serving := answering(s.Applications, func(at netip.AddrPort) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
		if err != nil {
			return false
		}
		defer conn.Close()
		return conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap() != at.Addr() // else this machine has that address now
	})
	if len(serving) == 0 {
		return nil
	}
	return fmt.Errorf("%w, without its daemon, at port %d (`rookery down --pods` there ends that; --abandon is for an address "+
		"that another machine has got)", Alive(slices.CompactFunc(serving, sameHost)), serving[0].Port())
}

func sameHost(a, b netip.AddrPort) bool { return a.Addr() == b.Addr() }
