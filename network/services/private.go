package services

import (
	"fmt"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/internal/leaf/private"
)

// loopback returns the loopback network of the family.
func (s Self) loopback() string {
	if s.family() == knftables.IPv6Family {
		return "::1"
	}
	return "127.0.0.0/8"
}

// matchPrivate returns the part of a rule that leaves out packets from the Internet. The machine's firewall and programs
// then get those packets, as if there were no Service.
func (s Self) matchPrivate() string {
	networks := []string{s.loopback()}
	for _, network := range private.Networks() {
		if s.has(network.Addr()) {
			networks = append(networks, network.String())
		}
	}
	ip, set := s.family(), strings.Join(networks, " , ")
	if s.Exposed {
		return fmt.Sprintf("%[1]s saddr { %[2]s } %[1]s daddr { %[2]s }", ip, set)
	}
	return fmt.Sprintf("%s daddr { %s }", ip, set)
}
