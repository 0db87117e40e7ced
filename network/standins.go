package network

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
	"github.com/rundigitalplatform/rookery/network/overlay"
)

const (
	// standInsSection lets pods do without this peer's daemon. Its rules ask the kernel whether a socket listens, so
	// nobody has to switch them on or off. See docs/design/dns.md.
	standInsSection = "stand-ins"
	// standInSlots is the size of the map of stand-ins. Being fixed, it leaves the rules the same when peers change.
	standInSlots = 12
	// listened matches a packet for which the machine has a socket.
	listened = "socket transparent 0"
)

// expectStandIns keeps the rules of the daemon before until the peers are known, if the kernel can have such rules.
func (n *Network) expectStandIns(ctx context.Context) {
	if n.cfg.DNSPort == 0 {
		return
	}
	trial := "table inet rookery-trial { chain c { " + listened + " jhash tcp sport mod 2 0; }; }"
	if _, err := runScript(ctx, "--check", trial); err != nil {
		n.log.Warn("pods resolve no names while the daemon restarts: the kernel needs nft_socket and nft_hash", "err", err)
		n.noStandIns.Store(&err)
		return
	}
	for _, table := range n.tables {
		table.Expect(standInsSection)
	}
}

// StandInsErr is why no other peer answers this one's pods while its daemon restarts: the kernel refuses the rules.
func (n *Network) StandInsErr() error {
	if err := n.noStandIns.Load(); err != nil {
		return *err
	}
	return nil
}

func (n *Network) setStandIns(ctx context.Context, peers []overlay.Peer) (err error) {
	for _, f := range n.cfg.Families {
		if !n.tables[f.Table()].Has(standInsSection) {
			continue
		}
		s := nft.NewState()
		s.Sets["stand-ins"] = standIns(f, peers)
		standInRules(s, f, n.cfg.DNSPort)
		apiRetryRules(s, f)
		err = errors.Join(err, n.Apply(ctx, f.Table(), standInsSection, s))
	}
	return err
}

// standIns maps each slot to where another peer answers DNS. It is empty if none does.
func standIns(f Family, peers []overlay.Peer) nft.Set {
	var addrs []string
	for _, p := range peers {
		for _, pods := range p.PodCIDRs {
			if p.Alive && p.AnswersDNS && !(p.Hidden && p.HiddenFrom) && f.ClusterCIDR.Overlaps(pods) {
				addrs = append(addrs, probeAddress(pods).String())
			}
		}
	}
	set := nft.Set{
		Map: true, Elements: map[string]string{}, Type: "integer : " + nft.AddressType(f.Table()),
		TypeOf: fmt.Sprintf("numgen random mod %d : %s daddr", standInSlots, f.Table()),
	}
	for slot := 0; slot < standInSlots && len(addrs) > 0; slot++ {
		set.Elements[strconv.Itoa(slot)] = addrs[slot%len(addrs)]
	}
	return set
}

// standInRules send pods' DNS questions to other peers while nothing listens on port. Without any, they drop them.
//
// Each packet is rewritten, and connection tracking only sees the DNS address. NAT would tie a client that keeps its
// socket, as nginx does, to the server that it asked first.
func standInRules(s nft.State, f Family, port uint16) {
	ip := f.Table()
	anyone := fmt.Sprintf("numgen random mod %d map @stand-ins", standInSlots)
	s.Chains["stand-in-question"] = nft.Chain{Rules: []string{
		// The look-up of the socket goes by the packet's port.
		fmt.Sprintf("udp dport set %d %s udp dport set 53 accept", port, listened),
		fmt.Sprintf("tcp dport set %d %s tcp dport set 53 accept", port, listened),
		fmt.Sprintf("udp dport set 53 %s daddr set %s accept", ip, anyone),
		fmt.Sprintf("tcp dport set 53 %s daddr set jhash tcp sport mod %d seed 1 map @stand-ins accept", ip, standInSlots),
		"drop",
	}}
	answer := fmt.Sprintf("%s sport 53 %s daddr %s", tcpOrUDP, ip, f.PodCIDR.Masked())
	fromDNS := fmt.Sprintf("%s %s %s saddr set %s", answer, fromProbes(f), ip, f.DNS)
	s.Chains["stand-in-tracking"] = filterChain(knftables.PreroutingHook, "-201", fromDNS)
	s.Chains["stand-in-routing"] = filterChain(knftables.PreroutingHook, "-90", // after all NAT
		fmt.Sprintf(`%s daddr %s iifname "%s*" %s dport 53 goto stand-in-question`, ip, f.DNS, devicePrefix, tcpOrUDP),
		// The kernel forwards nothing that comes from an address of its own.
		fmt.Sprintf(`%s saddr %s iifname != "lo" %s %[1]s saddr set %[4]s`, ip, f.DNS, answer, anyone))
	s.Chains["stand-in-forward"] = filterChain(knftables.ForwardHook, "1000", fromDNS)
}

// apiRetryRules drop a pod's SYN that the Service `kubernetes` has sent to this peer while nothing listens. It is not
// tracked yet, so its repetition is balanced anew.
func apiRetryRules(s nft.State, f Family) {
	syn := fmt.Sprintf(`ct state new iifname "%s*" tcp flags & (syn|ack) == syn ct original %s daddr %s`,
		devicePrefix, f.Table(), f.ServiceCIDR.Masked().Addr().Next())
	s.Chains["stand-in-api"] = filterChain(knftables.InputHook, "1000", syn+" "+listened+" accept", syn+" drop")
}
