package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
)

// acceptMark is the comment of our rules in other programs' chains.
const acceptMark = "rookery-pods"

// Rules as nft and iptables list them.
var (
	refusal = regexp.MustCompile(`(?i)\s"?(drop|reject)([\s;"]|$)`)
	// catchAll refuses without a condition.
	catchAll = regexp.MustCompile(`^(counter packets \d+ bytes \d+ |log (prefix "[^"]*" )?|-A FORWARD -j |xt target "?)*` +
		`(?i:drop|reject)\b`)
)

// openFirewalls has other programs' forward chains accept pods' packets, or undoes that: [Config.ManualFirewall].
func (n *Network) openFirewalls(ctx context.Context) error {
	var errs []error
	for _, f := range n.cfg.Families {
		if n.cfg.ManualFirewall {
			errs = append(errs, closeFirewalls(ctx, f.Table()))
			continue
		}
		chains, err := listFilters(ctx, f.Table(), "forward")
		errs = append(errs, err)
		for _, c := range chains {
			for _, command := range c.opening(f.ClusterCIDR.Masked()) {
				n.log.Info("letting pods' packets through another program's firewall", "command", strings.Join(command, " "))
				errs = append(errs, c.edit(ctx, command))
			}
		}
	}
	return errors.Join(errs...)
}

// opening are the commands that make a chain accept packets from and to pods where it would refuse them by default:
// before its catch-all rule, or else at its end. So a rule that refuses certain packets still holds.
func (c filter) opening(pods netip.Prefix) (commands [][]string) {
	at := slices.IndexFunc(c.own, catchAll.MatchString)
	if c.owned || at < 0 && !c.drops {
		return nil
	} else if at < 0 {
		at = len(c.own)
	}
	for _, side := range []string{"s", "d"} {
		match := fmt.Sprintf("%s %saddr %s", nft.FamilyOf(pods.Addr()), side, pods)
		rule := fmt.Sprintf("%s accept comment %q", match, acceptMark)
		command := "nft add rule " + c.path + " " + rule
		if c.program != "" {
			match = fmt.Sprintf("-%s %s", side, pods)
			command = fmt.Sprintf("%s -w 5 -I FORWARD %d %s -m comment --comment %s -j ACCEPT", c.program, at+1, match, acceptMark)
		} else if at < len(c.own) {
			command = "nft insert rule " + c.path + " position " + handleOf(c.own[at]) + " " + rule
		}
		// Not by the comment: nft may not show it after iptables-restore.
		there := regexp.MustCompile(`^(-A FORWARD )?` + regexp.QuoteMeta(match) + ` +((counter|comment|xt|-m comment) .*)?(accept|-j ACCEPT)`)
		if !slices.ContainsFunc(c.own[:at], there.MatchString) {
			commands = append(commands, strings.Fields(command))
		}
	}
	return commands
}

// closeFirewalls removes what [Network.openFirewalls] has added.
func closeFirewalls(ctx context.Context, family knftables.Family) error {
	chains, err := listFilters(ctx, family, "forward")
	for _, c := range chains {
		for i, rule := range slices.Backward(c.own) {
			switch {
			case !strings.Contains(rule, acceptMark):
			case c.program != "":
				err = errors.Join(err, c.edit(ctx, []string{c.program, "-w", "5", "-D", "FORWARD", strconv.Itoa(i + 1)}))
			default:
				err = errors.Join(err, c.edit(ctx, []string{"nft", "delete rule", c.path, "handle", handleOf(rule)}))
			}
		}
	}
	return err
}

// handleOf is the last word of a rule as nft --handle lists it.
func handleOf(rule string) string { return rule[strings.LastIndexByte(rule, ' ')+1:] }

func (c filter) edit(ctx context.Context, command []string) error {
	if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("edit %s: %w: %s", c.name, err, out)
	}
	return nil
}

// cause is the end of the sentence of [Prober.Fault], and what to do.
type cause struct{ what, cure string }

func unknownCause() *cause {
	return &cause{"and no other program's forward chain explains it",
		"look there for what drops or diverts them: `nft list ruleset`, `ip rule`, a full conntrack table in `dmesg`"}
}

// likelyCause is what to blame if probes are lost. unrepaired is the error of the last repair, or nil.
func likelyCause(ctx context.Context, pods netip.Prefix, unrepaired error) *cause {
	family := nft.FamilyOf(pods.Addr())
	chains, err := listFilters(ctx, family, "forward")
	var names, cures []string
	for _, c := range chains {
		if refusal.MatchString(c.rules) {
			names, cures = append(names, c.name), append(cures, c.cure(family, pods, nil))
		}
	}
	if len(names) > 0 {
		return &cause{"probably because of a firewall rule in " + strings.Join(names, " or "), strings.Join(cures, "; ")}
	}
	if err = errors.Join(unrepaired, err); err != nil {
		return &cause{"and the repair fails: " + oneLine(err), "read `journalctl -u rookery` on that peer; the repair is retried"}
	}
	return unknownCause()
}
