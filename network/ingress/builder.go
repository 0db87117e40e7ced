package ingress

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// problem is what an Ingress asks for that cannot be had.
type problem struct {
	ingress *networkingv1.Ingress
	message string
}

// builder makes a table. backend finds what a reference leads to; it never returns nil.
type builder struct {
	defaults options
	backend  func(namespace string, ref networkingv1.IngressBackend, p protocol) (*backend, error)
	holders  *hosts.Holders
	around   surroundings
	table    *table
	problems []problem
	told     map[problem]bool
}

// build makes the table of these Ingresses, and of Gateways' rules. Of those that the holders grant a host, the
// older one has a path that two name.
func (b *builder) build(ingresses []*networkingv1.Ingress, rules gateway.Result) {
	b.table, b.told = newTable(), map[problem]bool{}
	b.table.used, b.table.logins, b.table.trusts, b.table.doors = map[string]bool{}, map[login]bool{}, map[string]bool{}, map[uint16]*door{}
	b.table.holders, ingresses = b.holders, slices.Clone(ingresses)
	slices.SortFunc(ingresses, older)
	for _, ing := range ingresses {
		b.add(ing)
	}
	b.addRules(rules)
	for _, ing := range ingresses {
		b.ownCertificates(ing)
	}
	b.shutOut()
	for _, s := range b.table.sites() {
		s.widenGuards()
		slices.SortStableFunc(s.routes, before)
	}
}

func older(a, b *networkingv1.Ingress) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

func (b *builder) add(ing *networkingv1.Ingress) {
	opts, errs := b.options(ing)
	for _, err := range errs {
		b.problem(ing, err.Error())
	}
	var fallback *route
	if ing.Spec.DefaultBackend != nil {
		fallback = b.route(ing, *ing.Spec.DefaultBackend, opts)
		b.stick(fallback, "/")
		b.addDefault(ing, *fallback)
	}
	for _, rule := range ing.Spec.Rules {
		if !b.granted(ing, claimOn(ing, rule.Host)) {
			continue
		}
		if s := b.table.site(rule.Host); s.fallback == nil && fallback != nil && rule.Host != "" {
			s.fallback = new(*fallback)
			s.fallback.claim = claimOn(ing, rule.Host)
		}
		if rule.HTTP == nil {
			continue // all of the host is the default backend's
		}
		for _, p := range rule.HTTP.Paths {
			b.addPath(ing, rule.Host, p, opts)
		}
	}
	b.certificates(ing)
}

// options are those of an Ingress, with the passwords and the auth server that they name, and what is wrong with them.
func (b *builder) options(ing *networkingv1.Ingress) (options, []error) {
	opts, errs := parseOptions(ing, b.defaults)
	if opts.guard.login != (login{}) {
		b.table.logins[opts.guard.login] = true
	}
	if s := opts.guard.auth; s != nil {
		if s.err = b.findAuth(s); s.err != nil {
			errs = append(errs, fmt.Errorf("annotation auth-url: %w; all requests are refused", s.err))
		}
	}
	return opts, append(errs, annotations.Unserved(ing.Namespace, ing.Annotations)...)
}

// certificates notes which hosts have TLS, and whose certificate.
func (b *builder) certificates(ing *networkingv1.Ingress) {
	for _, t := range ing.Spec.TLS {
		for _, host := range tlsHosts(ing, t) {
			claim := certificateClaim(ing, host)
			if hosts.Exact(host) && !b.granted(ing, claimOn(ing, host)) {
				continue
			}
			if s := b.table.find(host); s != nil && !s.tls && b.holders.Refused(claimOn(ing, host)) == nil {
				s.tls, s.secured = true, claim
			}
			if !hosts.Exact(host) && b.holders.Refused(claim) != nil || !b.granted(ing, claim) {
				continue // a wildcard's is still shown for the Ingress's own hosts, so there is nothing to tell
			}
			if _, have := b.table.certs[host]; !have && t.SecretName != "" {
				b.table.certs[host], b.table.shown[host] = certRef{ing.Namespace, t.SecretName}, claim
			}
		}
	}
}

func (b *builder) route(ing *networkingv1.Ingress, ref networkingv1.IngressBackend, opts options) *route {
	if ref.Service != nil {
		b.table.used[ing.Namespace+"/"+ref.Service.Name] = true
		opts = b.withService(ing, ref.Service, opts)
	}
	to, err := b.backendOf(ing.Namespace, ref, opts.protocol)
	if err != nil {
		b.problem(ing, err.Error())
	}
	r := &route{ingress: ing.Namespace + "/" + ing.Name, backend: to, options: opts}
	if opts.guard.auth != nil {
		b.table.signIns = append(b.table.signIns, r)
	}
	return r
}

// withService returns the options of an Ingress with what its Service's annotations add to them.
func (b *builder) withService(ing *networkingv1.Ingress, ref *networkingv1.IngressServiceBackend, opts options) options {
	svc := b.service(ing.Namespace, ref.Name)
	if svc == nil || len(svc.Annotations) == 0 {
		return opts
	}
	for _, err := range annotations.Misplaced(svc.Annotations) {
		if !opts.guard.any() {
			b.problem(ing, "Service "+svc.Name+": "+err.Error())
		}
	}
	var port []string
	for _, p := range svc.Spec.Ports {
		if p.Port == ref.Port.Number || p.Name != "" && p.Name == ref.Port.Name {
			port = []string{p.Name, strconv.Itoa(int(p.Port))}
		}
	}
	both := *ing
	if both.Annotations = annotations.WithService(ing.Annotations, svc.Annotations, port...); both.Annotations == nil {
		return opts
	}
	opts, errs := b.options(&both)
	for _, err := range errs {
		if !b.told[problem{ing, err.Error()}] {
			b.problem(ing, "Service "+svc.Name+": "+err.Error())
		}
	}
	return opts
}

// service returns nil if there is none.
func (b *builder) service(namespace, name string) *corev1.Service {
	if b.around.service == nil {
		return nil
	}
	return b.around.service(namespace, name)
}

// problem notes one, once.
func (b *builder) problem(ing *networkingv1.Ingress, message string) {
	if p := (problem{ing, message}); !b.told[p] {
		b.told[p], b.problems = true, append(b.problems, p)
	}
}
