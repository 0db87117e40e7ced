package lab

import (
	"context"
	"fmt"
)

// linkRules are the switch's table for a pair of hosts. ARP and neighbour discovery pass, or a one-way link would soon
// be dead both ways.
const linkRules = `table bridge %[1]s {
	set period { type mark; flags dynamic, timeout; timeout 10s; }
	set down { type mark; flags dynamic, timeout; timeout 5s; }
	chain broken { %[4]s; }
	chain forward {
		type filter hook forward priority 0
		ether type arp accept
		icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
		iifname { %[2]q, %[3]q } oifname { %[2]q, %[3]q } jump broken
	}
}
`

// SetLink breaks or cures the link between two hosts. That happens in the switch: neither host sees a rule or an
// error, and both reach all others.
//
//   - Severed loses all packets.
//   - OneWay loses those that from sends.
//   - Lossy loses one in five, in either direction.
//   - Flapping loses all for 5 s of every 10.
func (l *Lab) SetLink(ctx context.Context, from, to string, state State) error {
	for _, host := range []string{from, to} {
		if _, err := l.Host(host); err != nil {
			return err
		}
	}
	if from == to {
		return fmt.Errorf("a link is between two hosts, and both are %s", from)
	}
	rule, broken := map[State]string{
		Severed: "drop",
		OneWay:  fmt.Sprintf("iifname %q drop", port(from)),
		Lossy:   "numgen random mod 5 0 drop",
		// The sets are timers, which the first packet of a period starts. Every packet's mark is 0.
		Flapping: "meta mark != @period add @period { meta mark } add @down { meta mark }; meta mark @down drop",
	}[state]
	table := min(from, to) + "-" + max(from, to)
	rules := fmt.Sprintf("table bridge %[1]s\ndelete table bridge %[1]s\n", table)
	if broken {
		rules += fmt.Sprintf(linkRules, table, port(from), port(to), rule)
	} else if state != OK {
		return fmt.Errorf("a link can be cut, one-way, lossy, flapping or ok, not %q", state)
	}
	return inNetns(ctx, l.lan(), rules, "nft", "-f", "-")
}
