package siteaddress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/network/announce"
)

// unusable says why rules for an address would do harm, or cannot be written; nil: neither.
func (k *Keeper) unusable(addr netip.Addr) error {
	if !slices.ContainsFunc(k.cfg.Networks, func(n netip.Prefix) bool { return n.Addr().Is4() == addr.Is4() }) {
		return fmt.Errorf("the cluster's pods have no addresses of the IP family of %s", addr)
	}
	if slices.ContainsFunc(k.cfg.Networks, func(n netip.Prefix) bool { return n.Contains(addr) }) {
		return fmt.Errorf("%s is in the cluster's own networks", addr)
	}
	for _, m := range k.cfg.Gossip.Snapshot() {
		if slices.Contains(k.cfg.Of(m.Name), addr) {
			return fmt.Errorf("%s is the address of the peer %s", addr, m.Name)
		}
	}
	return nil
}

const chooseAnother = "choose a free address of the LAN, outside of the DHCP range"

// CheckAll is [Keeper.Check] for the value of the setting.
func (k *Keeper) CheckAll(ctx context.Context, list string, services []*corev1.Service) (refused error) {
	for text := range strings.SplitSeq(list, ",") {
		addr, err := netip.ParseAddr(strings.TrimSpace(text))
		if err == nil {
			err = k.Check(ctx, addr, services)
		}
		refused = errors.Join(refused, err)
	}
	return refused
}

// Check says why the site cannot have an address, in the user's words; nil: it can, or has it. It asks the LAN, which
// takes two seconds.
func (k *Keeper) Check(ctx context.Context, addr netip.Addr, services []*corev1.Service) error {
	if len(k.useOf(addr).holders) > 0 {
		return nil
	}
	if err := k.unusable(addr); err != nil {
		return fmt.Errorf("%w: %s", err, chooseAnother)
	}
	for _, s := range services {
		if has(s, addr) {
			return fmt.Errorf("%s is the address of the Service %s/%s: %s", addr, s.Namespace, s.Name, chooseAnother)
		}
	}
	err := announce.CheckVacant(ctx, addr)
	if errors.Is(err, announce.ErrNoLAN) {
		return fmt.Errorf("%s is on no LAN of %s: choose an address of the peers' network, "+
			"or run this on a peer that is on that LAN", addr, k.cfg.Self)
	}
	return err
}

func has(s *corev1.Service, addr netip.Addr) bool {
	texts := slices.Clone(s.Spec.ExternalIPs)
	for _, at := range s.Status.LoadBalancer.Ingress {
		if !published.Is(s) { // its status names the site or the peers
			texts = append(texts, at.IP)
		}
	}
	return slices.ContainsFunc(texts, func(text string) bool {
		a, err := netip.ParseAddr(text)
		return err == nil && a == addr
	})
}

// Problems are those of the addresses of this peer's setting. occupied is [announce.Announcer.Occupied], and own
// is [announce.Announcer.Report].
func (k *Keeper) Problems(occupied []announce.Conflict, own *sitewire.Report) (all []adminwire.Problem) {
	for _, addr := range k.cfg.Addresses {
		if what, do := k.trouble(addr, occupied, own); what != "" {
			problem := adminwire.OnPeer(k.cfg.Self, "site-address/"+addr.String(), adminwire.Warning, what, do)
			problem.Early = adminwire.Hidden // peers start, and restart one by one for a new setting
			all = append(all, problem)
		}
	}
	return all
}

func (k *Keeper) trouble(addr netip.Addr, occupied []announce.Conflict, own *sitewire.Report) (what, do string) {
	const set = ": `rookery settings set site-address=ADDRESS`"
	if err := k.unusable(addr); err != nil {
		return "the site's address is not used: " + err.Error(), chooseAnother + set
	}
	u := k.useOf(addr)
	if i := slices.IndexFunc(occupied, func(c announce.Conflict) bool { return c.Address == addr }); i >= 0 {
		return fmt.Sprintf("the site's address %s is not used: the machine with the MAC address %s has it",
			addr, occupied[i].MAC), "give that machine another address, or " + chooseAnother + set
	}
	if len(u.ready) == 0 {
		return fmt.Sprintf("the site's address %s does not answer: no peer that runs is on its LAN", addr) +
			networks(own, addr), "check the peers' cables, or " + chooseAnother + set
	}
	return "", ""
}

// networks is a clause with this peer's LANs of an address's IP family, which shows a subnet that has changed.
func networks(own *sitewire.Report, like netip.Addr) string {
	if own == nil {
		return ""
	}
	var texts []string
	for _, n := range own.LANs {
		if n.Addr().Is4() == like.Is4() {
			texts = append(texts, n.String())
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "; this one is on " + strings.Join(texts, " and ")
}
