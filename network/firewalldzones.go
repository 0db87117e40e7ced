package network

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/published"
)

// zoneVerdict is what rules do with the first packet of a connection to a port, whoever sends it.
type zoneVerdict int

const (
	passesOn  zoneVerdict = iota // they refuse nobody
	accepts                      // everybody
	mayRefuse                    // somebody, or they are not understood
)

func (r *firewalldRules) opens(port published.Port) bool {
	return r.judge(firewalldInput, port) == accepts
}

var (
	// acceptingRule is one that accepts or calls a chain. Its groups are the rule's condition, the verb, and the chain.
	acceptingRule = regexp.MustCompile(`^(.*?) ?\b(accept|jump|goto)(?: (\S+))?$`)
	// otherDecidingRule is each other rule that does more than log or mark.
	otherDecidingRule = regexp.MustCompile(`\b(drop|reject|return|jump|goto|vmap|queue)\b`)
	// refusingRule has the condition of a rule that refuses.
	refusingRule = regexp.MustCompile(`^(.*?) ?\b(?:drop|reject)\b`)
)

// judge follows a chain. A rule whose condition it cannot decide counts if it refuses, and not if it accepts.
func (r *firewalldRules) judge(chain string, port published.Port) zoneVerdict {
	var admitted []string // the conditions, such as devices, whose zone has accepted
	for _, rule := range r.chains[chain] {
		rule, concerns := withoutKnown(rule, port)
		if m := refusingRule.FindStringSubmatch(rule); !concerns || m != nil && slices.Contains(admitted, m[1]) {
			continue
		}
		m := acceptingRule.FindStringSubmatch(rule)
		if m == nil {
			if otherDecidingRule.MatchString(rule) {
				return mayRefuse
			}
			continue
		}
		condition, verb, result := m[1], m[2], accepts
		if verb != "accept" {
			result = r.judge(m[3], port)
		}
		switch {
		case result == mayRefuse, result == passesOn && verb == "goto":
			return mayRefuse
		case result == accepts && condition == "":
			return accepts
		case result == accepts && verb != "accept":
			admitted = append(admitted, condition)
		}
	}
	return passesOn
}

var (
	// portMatch is a rule's match of one port or range.
	portMatch = regexp.MustCompile(`\b(tcp|udp) dport ([\d-]+) `)
	// neverNew matches no first packet of TCP or UDP.
	neverNew = regexp.MustCompile(`\b(ct state invalid|icmp type|icmpv6 type) `)
)

// withoutKnown returns a rule without the matches that hold for each new connection to the port; false: one never does.
func withoutKnown(rule string, port published.Port) (_ string, concerns bool) {
	if m := portMatch.FindStringSubmatch(rule); m != nil {
		first, last := portRange(m[2])
		if !strings.EqualFold(m[1], string(port.Protocol)) || int(port.First) < first || int(port.First) > last {
			return "", false
		}
		rule = strings.Replace(rule, m[0], "", 1)
	}
	return strings.Replace(rule, "ct state { new, untracked } ", "", 1), !neverNew.MatchString(rule)
}
