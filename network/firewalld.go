package network

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"sync/atomic"

	"github.com/google/nftables"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/nft"
)

// FirewalldOpens returns those of some single ports that firewalld has open to every client, in every active zone. A
// translation to them lets nobody in whom it would refuse. It returns none unless firewalld's is the only chain that
// [Network.FirewallExemptsNAT] finds. The program nft runs only after some table has changed.
func (n *Network) FirewalldOpens(ctx context.Context, ports []published.Port) ([]published.Port, error) {
	rules, err := n.firewalld.read(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(ports), func(p published.Port) bool { return !rules.opens(p) }), nil
}

// firewalldInput is firewalld's base chain for packets to the machine.
const firewalldInput = "filter_INPUT"

// firewalldCache has firewalld's rules as they were last listed.
type firewalldCache struct {
	last atomic.Pointer[firewalldRules]
}

// firewalldRules are its rules at a generation of nftables.
type firewalldRules struct {
	generation uint32
	chains     map[string][]string // by name
}

func (c *firewalldCache) read(ctx context.Context) (*firewalldRules, error) {
	generation, err := nft.Generation()
	if err != nil {
		return nil, err
	}
	if last := c.last.Load(); last != nil && last.generation == generation {
		return last, nil
	}
	exempting, err := chainsThatExemptNAT()
	if err != nil {
		return nil, err
	}
	rules := &firewalldRules{generation: generation}
	if len(exempting) == 1 && isFirewalldInput(exempting[0]) {
		table, err := exec.CommandContext(ctx, "nft", "list", "table", "inet", "firewalld").CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("list table inet firewalld: %w: %s", err, table)
		}
		rules.chains = chainsOf(string(table))
	}
	c.last.Store(rules)
	return rules, nil
}

func isFirewalldInput(c *nftables.Chain) bool {
	return c.Table.Family == nftables.TableFamilyINet && c.Table.Name == "firewalld" && c.Name == firewalldInput
}

// chainsOf are the rules of a listed table, by chain.
func chainsOf(table string) map[string][]string {
	chains := map[string][]string{}
	for _, m := range chainOf.FindAllStringSubmatch(table, -1) {
		chains[m[1]] = linesWith(m[2], "\t")
	}
	return chains
}
