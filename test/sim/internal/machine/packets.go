package machine

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network"
	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/test/sim/internal/lan"
)

// packets keeps what a daemon tells the kernel: pods' addresses, routes and rules. No packet follows them.
type packets struct {
	port *lan.Port

	mu       sync.Mutex
	pods     map[string]netip.Addr // by UID
	peers    []overlay.Peer
	sections map[string]nft.State
}

func newPackets(port *lan.Port) *packets {
	return &packets{port: port, pods: map[string]netip.Addr{}, sections: map[string]nft.State{}}
}

// Balances tells whether the rules of Services name a pod's address.
func (m *Machine) Balances(pod netip.Addr) bool {
	p := m.kernel.Load().packets
	p.mu.Lock()
	defer p.mu.Unlock()
	names := func(text string) bool {
		return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return !strings.ContainsRune("0123456789.", r) }), pod.String())
	}
	rules := p.sections[network.ServicesSection]
	for _, chain := range rules.Chains {
		if slices.ContainsFunc(chain.Rules, names) {
			return true
		}
	}
	for _, set := range rules.Sets {
		for _, value := range set.Elements {
			if names(value) {
				return true
			}
		}
	}
	return false
}

// packetsOf implements peer.Packets.
type packetsOf struct {
	*packets
	process *Process
}

func (p packetsOf) Open(cfg network.Config, _ string, changed func()) (peer.PodNetwork, peer.Prober, error) {
	n := &podNetwork{packetsOf: p, cfg: cfg, family: cfg.Families[0], ready: make(chan struct{})}
	return n, &prober{packets: p.packets, changed: changed}, nil
}

func (packetsOf) DNSPort(...netip.Addr) uint16                         { return 53 }
func (packetsOf) HoldPorts(context.Context, []uint16) error            { return nil }
func (packetsOf) ReleasePorts(context.Context) error                   { return nil }
func (packetsOf) Counts(knftables.Family, string) ([]nft.Count, error) { return nil, nil }

func (packetsOf) CheckFirewall(context.Context, netip.Prefix, ...string) network.Feature {
	return network.Feature{OK: true}
}

// change is [Process.do] with mu.
func (p packetsOf) change(apply func()) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process.do(func() error { apply(); return nil })
}
