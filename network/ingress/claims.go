package ingress

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// claimOn is that of an Ingress on the requests for a host; "": for all that have no rule.
func claimOn(ing *networkingv1.Ingress, host string) hosts.Claim {
	return hosts.Claim{Host: cmp.Or(strings.ToLower(host), hosts.Any), Namespace: ing.Namespace}
}

// certificateClaim is that of an Ingress on the certificate for a host.
func certificateClaim(ing *networkingv1.Ingress, host string) hosts.Claim {
	c := claimOn(ing, host)
	c.Certificate = true
	return c
}

// tlsHosts are those of an entry of spec.tls. One without any stands for those of the rules.
func tlsHosts(ing *networkingv1.Ingress, t networkingv1.IngressTLS) (all []string) {
	for _, host := range t.Hosts {
		all = append(all, strings.ToLower(host))
	}
	if len(all) == 0 {
		for _, rule := range ing.Spec.Rules {
			all = append(all, strings.ToLower(rule.Host))
		}
	}
	return all
}

// hostless tells whether an Ingress is meant for hosts that it does not name.
func hostless(ing *networkingv1.Ingress) bool {
	return len(ing.Spec.Rules) == 0 || slices.ContainsFunc(ing.Spec.Rules, func(r networkingv1.IngressRule) bool { return r.Host == "" })
}

// claimsOf are all that these Ingresses make. A wildcard in spec.tls claims no requests, since many namespaces may have
// a copy of one certificate.
func claimsOf(all []*networkingv1.Ingress) (seen []hosts.Seen) {
	for _, ing := range all {
		add := func(c hosts.Claim) { seen = append(seen, hosts.SeenIn(ing.ResourceVersion, c)) }
		for _, rule := range ing.Spec.Rules {
			add(claimOn(ing, rule.Host))
		}
		if ing.Spec.DefaultBackend != nil {
			if add(claimOn(ing, hosts.Default)); hostless(ing) {
				add(claimOn(ing, ""))
			}
		}
		for _, t := range ing.Spec.TLS {
			for _, host := range tlsHosts(ing, t) {
				if add(certificateClaim(ing, host)); hosts.Exact(host) {
					add(claimOn(ing, host))
				}
			}
		}
	}
	return seen
}

// ofGateways are the claims of Gateways and their routes as the ledger has them.
func ofGateways(ledger hosts.Ledger) (seen []hosts.Seen) {
	for _, e := range ledger {
		if e.Gateway != "" {
			seen = append(seen, hosts.Seen{Claim: e.Claim})
		}
	}
	return seen
}

// holders are those of the stored ledger, and then of what the Ingresses name that the leader has not written down yet.
func (l *hostLedger) holders(all []*networkingv1.Ingress) *hosts.Holders {
	ledger, stored, _ := l.read() // as in recorded
	if stored == nil {
		return l.site(nil).Unrecorded(l.shares)
	}
	return l.site(stored).Decide(ledger.Next(append(claimsOf(all), ofGateways(ledger)...), false), l.shares)
}

// record is the leader's: it stores the ledger of these claims, if that is another. Unless whole, the Gateways have
// not been read yet, and their entries stay.
func (l *hostLedger) record(ctx context.Context, cfg Config, seen []hosts.Seen, whole bool) error {
	ledger, stored, err := l.read()
	if err != nil {
		cfg.Logger.Warn("the ledger of hosts is written anew", "err", err)
	}
	if !whole {
		if stored == nil {
			return nil // the first ledger needs all claims, since only it marks them as kept
		}
		seen = append(seen, ofGateways(ledger)...)
	}
	ledger = ledger.Next(seen, stored == nil)
	data := map[string]string{ledgerKey: ledger.String()}
	if contested := l.site(stored).Contested(ledger).String(); contested != "" {
		data[siteKey] = contested
	}
	client := cfg.Client.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	switch {
	case stored == nil:
		_, err = client.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ledgerName}, Data: data}, metav1.CreateOptions{})
	case maps.Equal(stored.Data, data):
		return nil
	default:
		next := stored.DeepCopy()
		next.Data = data
		_, err = client.Update(ctx, next, metav1.UpdateOptions{})
	}
	if err != nil && !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) { // else the watch brings the newer one
		return fmt.Errorf("write the ledger of hosts: %w", err)
	}
	return nil
}

// ledgerFaults tell that the ledger could not be written, if err is not nil.
func ledgerFaults(err error) []Fault {
	if err == nil {
		return nil
	}
	return []Fault{{Object: corev1.ObjectReference{Kind: "ConfigMap", Namespace: metav1.NamespaceSystem, Name: ledgerName}, Message: err.Error()}}
}

// whole tells whether what is known of Gateways is all there is: they are followed, or there is none.
func (g *gateways) whole(ctx context.Context) bool {
	if g.followed() || g.cfg.AwaitGateway == nil || g.cfg.Objects == nil {
		return true
	}
	now, cancel := context.WithCancel(ctx)
	cancel() // so it looks, and does not wait
	return g.cfg.AwaitGateway(now) != nil
}

// granted tells whether an Ingress has what it claims, and tells it if not. It also tells one whose rule is granted
// without the site's own names.
func (b *builder) granted(ing *networkingv1.Ingress, c hosts.Claim) bool {
	err := b.holders.Refused(c)
	if err != nil {
		b.problem(ing, err.Error())
	} else if reserved := b.holders.Reserved(c); reserved != nil && !c.Certificate {
		b.problem(ing, reserved.Error())
	}
	return err == nil
}

// addDefault makes an Ingress's default backend that of all hosts without a rule, after the older ones. An Ingress that
// names its hosts is not told if another namespace has that: it has its default backend for its own hosts.
func (b *builder) addDefault(ing *networkingv1.Ingress, fallback route) {
	fallback.claim = claimOn(ing, hosts.Default)
	granted := b.holders.Refused(fallback.claim) == nil
	if hostless(ing) {
		granted = b.granted(ing, claimOn(ing, "")) && b.granted(ing, fallback.claim)
	}
	if granted {
		b.table.fallbacks = append(b.table.fallbacks, &fallback)
	}
}

// ownCertificates gives a host the wildcard certificate of its own Ingress where another namespace has that wildcard.
func (b *builder) ownCertificates(ing *networkingv1.Ingress) {
	for _, rule := range ing.Spec.Rules {
		host := strings.ToLower(rule.Host)
		_, parent, _ := strings.Cut(host, ".")
		if _, have := b.table.certs[host]; have || !hosts.Exact(host) || b.holders.Refused(claimOn(ing, host)) != nil {
			continue
		}
		for _, t := range ing.Spec.TLS {
			if t.SecretName != "" && slices.Contains(t.Hosts, "*."+parent) && b.table.certs["*."+parent].namespace != ing.Namespace {
				b.table.certs[host] = certRef{ing.Namespace, t.SecretName}
				break
			}
		}
	}
}

// shutOut notes for each host which rules and certificates for wider names do not count for it.
func (b *builder) shutOut() {
	wide := b.holders.Wide()
	for _, host := range b.holders.Held() {
		var shut map[hosts.Claim]bool
		for _, c := range wide {
			if c.Wider(host) && !b.holders.Reaches(c, host) {
				if shut == nil {
					shut = map[hosts.Claim]bool{}
				}
				shut[c] = true
			}
		}
		if shut == nil {
			continue
		}
		if parent, wild := strings.CutPrefix(host, "*."); wild && b.table.below[parent] != nil {
			b.table.below[parent].shut = shut
			if b.table.wildcard[parent] == nil {
				continue
			}
		}
		b.table.site(host).shut = shut
	}
}

// shutFor are the claims that do not count for a host.
func (t *table) shutFor(host string) map[hosts.Claim]bool {
	for s := range t.of(host) {
		return s.shut
	}
	return nil
}

// shows tells whether the certificate under a key of certs may be shown for a name.
func (t *table) shows(key, name string) bool {
	return !t.shutFor(name)[t.shown[key]] && !t.barredAt(name)[t.shown[key].Namespace]
}
