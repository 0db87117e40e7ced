package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/api/sharing"
	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// authServer is whom an Ingress's auth-url names. A user of one namespace writes that, and the proxy asks with the
// machine's rights, so this file decides where it may lead.
type authServer struct {
	*annotations.Auth
	namespace string   // of the Ingress
	ingress   string   // its name
	name      string   // that is looked up: Host, or what an ExternalName Service has for it
	backend   *backend // of the Service that Host names; nil: it names none
	err       error    // why it is never asked
	relay     bool     // clients get its answers that do not let them in, as with Traefik's forwardAuth
}

// surroundings are what the cluster's objects say about who may be asked.
type surroundings struct {
	domain   string // of the cluster's DNS
	service  func(namespace, name string) *corev1.Service
	isolated func(namespace string) bool // a NetworkPolicy there keeps connections out
	shares   sharing.Rule
}

// serviceName reads NAME, NAME.NAMESPACE, NAME.NAMESPACE.svc and that with the cluster's domain, as a pod in the
// namespace own would. certain is false for a name that may as well be one outside of the cluster.
func serviceName(host, own, domain string) (namespace, name string, certain bool) {
	rest, certain := strings.CutSuffix(strings.TrimSuffix(host, "."+domain), ".svc")
	if !certain {
		rest = host
	}
	name, namespace, _ = strings.Cut(rest, ".")
	return cmp.Or(namespace, own), name, certain
}

// findAuth finds the Service that an auth-url names, if it names one, and says why the server is never asked.
func (b *builder) findAuth(s *authServer) (err error) {
	if s.Host == "" {
		return nil
	}
	if addr, err := netip.ParseAddr(s.Host); err == nil {
		return special(addr)
	}
	namespace, name, certain := serviceName(s.Host, s.namespace, b.around.domain)
	b.table.used[namespace+"/"+name] = true
	switch svc := b.service(namespace, name); {
	case svc == nil && !certain:
		return nil
	case svc != nil && svc.Spec.Type == corev1.ServiceTypeExternalName:
		s.name = svc.Spec.ExternalName
		return nil
	case svc != nil:
		if err := b.around.open(svc, s.namespace); err != nil {
			return err
		}
	}
	ref := &networkingv1.IngressServiceBackend{Name: name, Port: networkingv1.ServiceBackendPort{Number: int32(s.Port)}}
	s.backend, err = b.backend(namespace, networkingv1.IngressBackend{Service: ref}, protocol(s.Scheme))
	return err
}

// open says why an Ingress of the namespace asker may not have the proxy ask a Service. NetworkPolicies do not hold
// for the proxy, so it must not carry a namespace's requests past those of another.
func (a surroundings) open(svc *corev1.Service, asker string) error {
	switch {
	case svc.Namespace == "default" && svc.Name == "kubernetes":
		return errors.New("the proxy does not lead to the cluster's API")
	case a.isolated(svc.Namespace) && !a.shares(svc.Namespace, asker):
		return fmt.Errorf("the namespace %s of the Service %s has NetworkPolicies; %s", svc.Namespace, svc.Name, sharing.Cure(svc.Namespace, asker))
	}
	return nil
}

// special says why an address is never asked, whatever the cluster is like.
func special(addr netip.Addr) error {
	plain := addr.Unmap()
	if !plain.IsGlobalUnicast() || addr.Zone() != "" || plain.Is4() && plain.As4()[0] == 0 {
		return fmt.Errorf("%s is a loopback, link-local or other special address: name a Service, or a server on the network", addr)
	}
	return nil
}

// addressBook says whose an address is.
type addressBook struct {
	peer     func(netip.Addr) bool
	service  func(netip.Addr) *corev1.Service // nil: it is none's
	internal []netip.Prefix                   // the networks of pods and Services
	ports    []uint16                         // of Ingresses
	around   surroundings
}

// judge says why the namespace asker may not have the proxy connect to an address. ingress says that it is the proxy's own.
func (b addressBook) judge(to netip.AddrPort, asker string) (ingress bool, err error) {
	if err := special(to.Addr()); err != nil {
		return false, err
	}
	addr := to.Addr().Unmap()
	if b.peer(addr) {
		if slices.Contains(b.ports, to.Port()) {
			return true, nil
		}
		return false, fmt.Errorf("%s is a port of a peer: name a Service that leads there", to)
	}
	if svc := b.service(addr); svc != nil {
		return false, b.around.open(svc, asker)
	}
	if slices.ContainsFunc(b.internal, func(p netip.Prefix) bool { return p.Contains(addr) }) {
		return false, fmt.Errorf("%s is in the network of pods or Services: name the Service", addr)
	}
	return false, nil
}

// authPlace is where an auth server is asked: at a backend's pods, or else at addresses outside.
type authPlace struct {
	backend   *backend
	route     *route // that has led to the backend; nil: the URL names its Service
	addresses []netip.AddrPort
}

// locate finds the auth server of a route. u is its URL for this request.
func (h *handler) locate(ctx context.Context, t *table, protected *route, u *url.URL) (authPlace, error) {
	s := protected.options.guard.auth
	if s.err != nil || s.backend != nil {
		return authPlace{backend: s.backend}, s.err
	}
	host := hostOf(u.Host)
	r, _ := t.match(host, ask{path: u.Path, tls: u.Scheme == "https"})
	_, named := t.known(host)
	own := r != nil && r.claim.Namespace == s.namespace
	if s.Host == "" { // the client has chosen the host, so it must not choose who answers
		if !own && r != nil && r.claim.Host != protected.claim.Host {
			r = nil
		}
		return through(r, own)
	}
	// A rule of another namespace counts only if the name leads to the peers. Else anybody could make an Ingress for the
	// name of a server outside, and answer in its place.
	if own && named && r.claim.Host == host {
		return through(r, own)
	}
	addresses, ingress, err := h.auth.resolve(ctx, s)
	if ingress {
		if !named {
			r = nil
		}
		return through(r, own)
	}
	return authPlace{addresses: addresses}, err
}

// through is the location behind a rule of the table.
func through(r *route, own bool) (authPlace, error) {
	switch {
	case r == nil:
		return authPlace{}, errors.New("no Ingress has a rule for its host and path")
	case r.options.guard.auth != nil, !own && r.options.guard.any():
		return authPlace{}, fmt.Errorf("its host and path lead to %s, which is protected itself: give the path an Ingress of its own, or name the Service", r.ingress)
	case r.parts == nil:
		return authPlace{backend: r.backend, route: r}, nil
	}
	if part := r.parts.next(); part != nil && part.backend != nil {
		return authPlace{backend: part.backend}, nil
	}
	return authPlace{}, fmt.Errorf("its host and path lead to %s, which has no backend", r.ingress)
}
