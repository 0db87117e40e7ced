package hosts

import (
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/api/sharing/sitenames"
)

// Site says which hosts are the site's own, and who is kept from them. The site holds them before any claim.
type Site struct {
	// Names are those of the console, the peers and the API, and their addresses, in lower case.
	Names []string
	// Delegated are the namespaces that were given to users. They get the site's names only if kube-system shares with them.
	Delegated []string
}

// Decide grants each claim in turn that the holder of its host allows, or whose host has none.
func (s Site) Decide(l Ledger, shares sharing.Rule) *Holders {
	h := &Holders{
		ledger: l, shares: shares, place: map[Claim]int{}, granted: map[string][]Entry{}, refused: map[Claim]*Taken{},
		names: s.Names, barred: map[string]bool{},
	}
	for _, namespace := range s.Delegated {
		if !shares(sitenames.Holder, namespace) {
			h.barred[namespace] = true
		}
	}
	h.grant()
	return h
}

// Unrecorded are the holders of a cluster that has no ledger yet. They grant everything but the site's names.
func (s Site) Unrecorded(shares sharing.Rule) *Holders {
	h := s.Decide(nil, shares)
	h.unrecorded = true
	return h
}

// Contested is the part of the site that has to be stored with a ledger: the delegated namespaces that have claims, and
// the site's names that those match. So a claim is not granted just because a peer was removed, or a user's role.
func (s Site) Contested(l Ledger) (kept Site) {
	for _, e := range l {
		if slices.Contains(s.Delegated, e.Namespace) {
			kept.Delegated, kept.Names = append(kept.Delegated, e.Namespace), append(kept.Names, e.matched(s.Names)...)
		}
	}
	slices.Sort(kept.Delegated)
	slices.Sort(kept.Names)
	return Site{Names: slices.Compact(kept.Names), Delegated: slices.Compact(kept.Delegated)}
}

// String has a line "name NAME" or "delegated NAMESPACE" for each.
func (s Site) String() string {
	var text strings.Builder
	for _, name := range s.Names {
		text.WriteString("name " + name + "\n")
	}
	for _, namespace := range s.Delegated {
		text.WriteString("delegated " + namespace + "\n")
	}
	return text.String()
}

// With returns the site with what [Site.String] has written of an earlier one. Other lines are a later version's.
func (s Site) With(stored string) Site {
	s.Names, s.Delegated = slices.Clip(s.Names), slices.Clip(s.Delegated)
	for line := range strings.Lines(stored) {
		switch kind, value, _ := strings.Cut(strings.TrimSpace(line), " "); kind {
		case "name":
			s.Names = append(s.Names, value)
		case "delegated":
			s.Delegated = append(s.Delegated, value)
		}
	}
	return s
}

// matched are those of the names that a claim on a host or a wildcard stands for.
func (c Claim) matched(names []string) []string {
	return sitenames.Matched(names, c.Host, c.Gateway != "" && !c.Certificate)
}

// Reserved says what of the site's a claim names and does not get; nil: nothing. A claim on one such name is refused.
// A wider one is granted for all other hosts.
func (h *Holders) Reserved(c Claim) error {
	if h == nil || !h.barred[c.Namespace] {
		return nil
	}
	if c.Host == Any || c.Host == Default {
		return &sitenames.Error{Namespace: c.Namespace}
	}
	if matched := c.matched(h.names); len(matched) > 0 {
		return &sitenames.Error{Namespace: c.Namespace, Host: c.Host, Name: matched[0]}
	}
	return nil
}

// Barred returns the namespaces whose rules and certificates do not count for a host that a client asks for, since it
// is the site's. With anyAddress, every address and the empty host count as the site's. The map must not be changed.
func (h *Holders) Barred(host string, anyAddress bool) map[string]bool {
	if h == nil || len(h.barred) == 0 {
		return nil
	}
	address, isAddress := sitenames.Address(host)
	if isAddress {
		host = address
	}
	if anyAddress && (isAddress || host == "") || slices.Contains(h.names, host) {
		return h.barred
	}
	return nil
}
