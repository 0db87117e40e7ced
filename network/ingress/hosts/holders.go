package hosts

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/sharing"
)

// Holders say which claims of a ledger are granted. They are never changed. nil grants everything.
type Holders struct {
	ledger  Ledger
	shares  sharing.Rule
	place   map[Claim]int
	granted map[string][]Entry // by host, in the ledger's order
	refused map[Claim]*Taken
	// names are the site's own, and barred are the namespaces that do not get them.
	names  []string
	barred map[string]bool
	// unrecorded: the cluster has no ledger yet.
	unrecorded bool
}

// Taken is the error of a claim on what another namespace holds.
type Taken struct {
	Claim  Claim
	Holder Claim
}

func (t *Taken) Error() string {
	what := "the host " + t.Claim.Host + " belongs"
	switch {
	case t.Claim.Host == Any || t.Claim.Host == Default:
		what = "requests for hosts without a rule of their own belong"
	case t.Claim.Host != t.Holder.Host:
		what = fmt.Sprintf("the host %s overlaps with %s, which belongs", t.Claim.Host, t.Holder.Host)
	}
	return fmt.Sprintf("%s to the namespace %s, which was first; %s", what, t.Holder.Namespace, sharing.Cure(t.Holder.Namespace, t.Claim.Namespace))
}

// ErrPending says that the ledger does not have a claim yet. The leader adds it within a moment.
var ErrPending = errors.New("the leader has not assigned the host to a namespace yet")

func (h *Holders) grant() {
	for i, e := range h.ledger {
		if h.place[e.Claim] = i; Exact(e.Host) && h.Reserved(e.Claim) != nil {
			continue
		}
		if holder, held := h.rival(e.Claim); held && !h.allows(holder, e) {
			h.refused[e.Claim] = &Taken{e.Claim, holder.Claim}
		} else {
			h.granted[e.Host] = append(h.granted[e.Host], e)
		}
	}
}

// rival is the holder that has to allow a claim. A user's wide claim is none for an administrator's, or nobody could serve
// the site's names that it stands for.
func (h *Holders) rival(c Claim) (Entry, bool) {
	holder, held := h.holder(c.Host, c.Certificate)
	if !held || h.barred[c.Namespace] || holder.Host != c.Host || h.Reserved(holder.Claim) == nil {
		return holder, held
	}
	for _, e := range h.granted[c.Host] {
		if !h.barred[e.Namespace] && (c.Certificate || !e.Certificate) {
			return e, true
		}
	}
	return Entry{}, false
}

// holder is the first who was granted the host itself, or else the narrowest wildcard above it. Claims for a
// certificate count only if certificates is set, and only for the very name.
func (h *Holders) holder(host string, certificates bool) (Entry, bool) {
	for _, e := range h.granted[host] {
		if certificates || !e.Certificate {
			return e, true
		}
	}
	_, parent, _ := strings.Cut(host, ".")
	for ; parent != ""; _, parent, _ = strings.Cut(parent, ".") {
		for _, e := range h.granted["*."+parent] {
			if !e.Certificate && e.covers(host) && !(h.barred[e.Namespace] && slices.Contains(h.names, host)) {
				return e, true
			}
		}
	}
	return Entry{}, false
}

// covers tells whether the claim is on a wildcard that stands for this other host.
func (c Claim) covers(host string) bool {
	suffix, wild := strings.CutPrefix(c.Host, "*.")
	labels, below := strings.CutSuffix(host, "."+suffix)
	return wild && below && host != c.Host && (c.Gateway != "" && !c.Certificate || !strings.Contains(labels, "."))
}

// Wider tells whether the claim stands for this other host or wildcard too.
func (c Claim) Wider(host string) bool { return c.Host == Any || c.Host == Default || c.covers(host) }

// Wide are the claims on more than one name.
func (h *Holders) Wide() (all []Claim) {
	if h == nil {
		return nil
	}
	for _, e := range h.ledger {
		if !Exact(e.Host) {
			all = append(all, e.Claim)
		}
	}
	return all
}

// Held are the hosts and wildcards whose requests somebody has, in no order.
func (h *Holders) Held() (all []string) {
	if h == nil {
		return nil
	}
	for host, granted := range h.granted {
		if host != Any && host != Default && slices.ContainsFunc(granted, func(e Entry) bool { return !e.Certificate }) {
			all = append(all, host)
		}
	}
	return all
}

func (h *Holders) allows(holder, e Entry) bool {
	return holder.Namespace == e.Namespace || holder.Kept && h.kept(e) || holder.Gateway != "" && holder.Gateway == e.Gateway ||
		h.shares(holder.Namespace, e.Namespace)
}

// kept tells whether the entry is older than the ledger, or its namespace has had requests for the host since then.
func (h *Holders) kept(e Entry) bool {
	return e.Kept || slices.ContainsFunc(h.granted[e.Host], func(old Entry) bool {
		return old.Kept && !old.Certificate && old.Namespace == e.Namespace
	})
}

// entry is that of a claim, and its place. One that the ledger lacks comes after all others.
func (h *Holders) entry(c Claim) (Entry, int) {
	if i, ok := h.place[c]; ok {
		return h.ledger[i], i
	}
	return Entry{Claim: c}, len(h.ledger)
}

// Refused says why a claim is not granted: a [*Taken], or that its host is the site's.
func (h *Holders) Refused(c Claim) error {
	if h == nil {
		return nil
	}
	if err := h.Reserved(c); err != nil && Exact(c.Host) {
		return err
	}
	if taken := h.refused[c]; taken != nil {
		return taken
	}
	if _, known := h.place[c]; !known {
		if holder, held := h.rival(c); held && !h.allows(holder, Entry{Claim: c}) {
			return &Taken{c, holder.Claim}
		}
	}
	return nil
}

// Reaches tells whether a granted claim on a wildcard, [Any] or [Default] also counts for a narrower host: if nobody
// holds that, if its holder allows it, or if the wildcard was there first.
func (h *Holders) Reaches(wide Claim, host string) bool {
	if h == nil {
		return true
	}
	holder, held := h.holder(host, false)
	return !held || h.yields(holder, wide)
}

func (h *Holders) yields(holder Entry, wide Claim) bool {
	e, place := h.entry(wide)
	return h.allows(holder, e) || strings.HasPrefix(wide.Host, "*.") && place < h.place[holder.Claim]
}

// Certify says why a namespace may not have a certificate and its key for a host or a wildcard that it names in an
// Ingress's spec.tls or a Gateway's listener: a [*Taken], [ErrPending], or that it has a name of the site. nil: it may.
func (h *Holders) Certify(namespace, host string) error {
	if h == nil {
		return nil
	}
	host = strings.ToLower(host)
	if err := h.Reserved(Claim{Host: host, Namespace: namespace, Certificate: true}); err != nil || h.unrecorded {
		return err
	}
	err := ErrPending
	for _, e := range h.ledger {
		if e.Certificate && e.Namespace == namespace && e.Host == host {
			if err = h.certify(e.Claim); err == nil {
				break
			}
		}
	}
	return err
}

// certify also looks below a wildcard, since its certificate is good for the hosts there.
func (h *Holders) certify(c Claim) error {
	if taken := h.refused[c]; taken != nil {
		return taken
	}
	for _, e := range h.ledger {
		if !c.covers(e.Host) {
			continue
		}
		if holder, held := h.holder(e.Host, true); held && !h.yields(holder, c) {
			return &Taken{c, holder.Claim}
		}
	}
	return nil
}
