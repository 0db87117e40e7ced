package nft

import (
	"fmt"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/internal/private"
)

// Loopback returns the loopback network of a family.
func Loopback(family knftables.Family) string {
	if family == knftables.IPv6Family {
		return "::1"
	}
	return "127.0.0.0/8"
}

// MatchPrivate returns the part of a rule that leaves out packets from the Internet. The machine's firewall and programs
// then get those packets, as if the rule did not exist.
//
// exposed means that the peer advertises a public address. A cloud may translate that to a private address of the
// machine, so only the client's address shows that a packet is from the Internet.
func MatchPrivate(family knftables.Family, exposed bool) string {
	networks := []string{Loopback(family)}
	for _, network := range private.Networks() {
		if FamilyOf(network.Addr()) == family {
			networks = append(networks, network.String())
		}
	}
	set := strings.Join(networks, " , ")
	if exposed {
		return fmt.Sprintf("%[1]s saddr { %[2]s } %[1]s daddr { %[2]s }", family, set)
	}
	return fmt.Sprintf("%s daddr { %s }", family, set)
}
