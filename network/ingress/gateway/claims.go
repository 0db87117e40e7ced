package gateway

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// reasonHostTaken is that of a route whose hosts all belong to other namespaces.
const reasonHostTaken gw.RouteConditionReason = "HostnameTaken"

// Claims are the hosts that routes and listeners name. They do not depend on whether these can be served, so that a
// missing Secret or a mistake in a rule costs nobody a host.
type Claims struct {
	Seen    []hosts.Seen
	Refused []Refusal
	// Shown has the claim behind each of [Result.Certificates].
	Shown map[string]hosts.Claim
}

// Refusal says that an object names a host of another namespace, or of the site.
type Refusal struct {
	Of  corev1.ObjectReference
	Err error
}

// ClaimOn is the claim by which the rule has one of its hosts.
func (r Rule) ClaimOn(host string) hosts.Claim {
	namespace, _, _ := strings.Cut(r.Route, "/")
	return hosts.Claim{Host: cmp.Or(host, hosts.Any), Namespace: namespace, Gateway: r.Gateway}
}

func (g *gateway) key() string { return g.Namespace + "/" + g.Name }

// claim notes a claim, and returns why it is refused. Behind an address of its own a Gateway meets nobody and is
// refused only the site's own names, but it still holds its hosts, lest another namespace get certificates for them.
func (o Objects) claim(g *gateway, kind gw.Kind, by metav1.Object, host string, certificate bool) error {
	c := hosts.Claim{Host: cmp.Or(strings.ToLower(host), hosts.Any), Namespace: by.GetNamespace(), Gateway: g.key(), Certificate: certificate}
	if g.front == nil || hosts.Exact(c.Host) || certificate && c.Host != hosts.Any {
		o.claims.Seen = append(o.claims.Seen, hosts.SeenIn(by.GetResourceVersion(), c))
	}
	err := o.Holders.Refused(c)
	if g.front != nil {
		err = nil
	}
	told := err
	// A rule without a host is what a Gateway's own address is for.
	if reserved := o.Holders.Reserved(c); reserved != nil && hosts.Exact(c.Host) {
		err, told = reserved, reserved
	} else if err == nil && !certificate && (g.front == nil || c.Host != hosts.Any) {
		told = reserved
	}
	if told == nil {
		return nil
	}
	of := corev1.ObjectReference{Kind: string(kind), APIVersion: gw.GroupVersion.String(), Namespace: by.GetNamespace(), Name: by.GetName(), UID: by.GetUID()}
	o.claims.Refused = append(o.claims.Refused, Refusal{of, told})
	return err
}

// claimHosts leaves a route the hosts that its namespace may have, and says why if that is none.
func (o Objects) claimHosts(r *Route, to []attachment) (left []attachment, none error) {
	for _, a := range to {
		a.hosts = slices.DeleteFunc(a.hosts, func(host string) bool {
			err := o.claim(a.gateway, r.Kind, r, host, false)
			none = cmp.Or(none, err)
			return err != nil
		})
		if len(a.hosts) > 0 {
			left = append(left, a)
		}
	}
	if len(left) > 0 {
		return left, nil
	}
	return nil, none
}

// showCertificates adds those of a Gateway to what is shown at the ports that all share, where no older one has the host.
func (o Objects) showCertificates(g *gateway, to map[string]Secret) {
	own := map[string]*listener{}
	for _, l := range g.listeners {
		if !l.terminates() || l.set != nil && l.conflict.is() {
			continue
		}
		kind, owner := g.owner(l.member)
		if hosts.Exact(l.host()) && o.claim(g, kind, owner, l.host(), false) != nil {
			o.claims.Seen = append(o.claims.Seen, hosts.SeenIn(owner.GetResourceVersion(), l.certificateClaim()))
		} else if o.claim(g, kind, owner, l.host(), true) == nil && g.front == nil && l.works() {
			own[l.host()] = l
		}
	}
	for host, l := range own {
		if _, have := to[host]; !have {
			to[host], o.claims.Shown[host] = l.secret, l.certificateClaim()
		}
	}
}

func (l *listener) certificateClaim() hosts.Claim {
	_, owner := l.gateway.owner(l.member)
	return hosts.Claim{Host: cmp.Or(l.host(), hosts.Any), Namespace: owner.GetNamespace(), Gateway: l.gateway.key(), Certificate: true}
}
