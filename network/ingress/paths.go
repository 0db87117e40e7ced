package ingress

import (
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
)

// addPath adds one path of a rule to the site of its host.
func (b *builder) addPath(ing *networkingv1.Ingress, host string, p networkingv1.HTTPIngressPath, opts options) {
	s, kind := b.table.site(host), ptr.Deref(p.PathType, networkingv1.PathTypeImplementationSpecific)
	r := b.route(ing, p.Backend, opts)
	r.claim, r.path, r.exact = claimOn(ing, host), p.Path, kind == networkingv1.PathTypeExact
	if !r.exact {
		r.path = strings.TrimRight(p.Path, "/")
	}
	rewrite := r.options.rewrite
	s.regex = s.regex || rewrite.Regex || rewrite.To != "" && !rewrite.Prefix
	var err error
	switch r.pattern, err = pathPattern(p, rewrite); {
	case err != nil && !r.options.guard.any():
		b.problem(ing, "path "+p.Path+": "+err.Error())
		return
	case err != nil: // without the rule, an open one would get what it protects
		literal := p.Path[:max(0, strings.IndexAny(p.Path, `\.+*?()|[]{}^$`))]
		r.pattern, r.options.guard.refused = regexp.MustCompile("(?i)^"+quote(literal)), true
		b.problem(ing, "path "+p.Path+": "+err.Error()+"; all requests are refused for paths that begin with "+literal)
	case r.pattern == nil && r.widens() && kind == networkingv1.PathTypeImplementationSpecific && r.path == p.Path:
		r.pattern, r.letters = regexp.MustCompile("^"+quote(r.path)), true // nginx's location: /admin has /admin.php too
	}
	if slices.ContainsFunc(s.routes, func(have *route) bool { return b.shadows(have, r) }) {
		b.problem(ing, "host "+orAny(host)+", path "+p.Path+": an older Ingress has it already")
		return
	}
	b.stick(r, p.Path)
	s.routes = append(s.routes, r)
}

// shadows tells whether an older route of a host gets all the requests of a newer one. A user's does not get those for the
// site's own names.
func (b *builder) shadows(older, newer *route) bool {
	return older.exact == newer.exact && older.path == newer.path &&
		(b.holders.Reserved(older.claim) == nil || b.holders.Reserved(newer.claim) != nil)
}

// widens tells whether the route is protected, and may have paths that only begin like its own. One whose prefix is
// replaced may not: /admin../x would climb out of the replacement.
func (r *route) widens() bool { return r.options.guard.any() && !r.options.rewrite.Prefix }

// quote makes an expression of a path, which may be any bytes.
func quote(path string) string { return regexp.QuoteMeta(strings.ToValidUTF8(path, "\uFFFD")) }

// widenGuards does for protected paths what ingress-nginx does for all paths of a host once one of its Ingresses has
// regular expressions: they match from the beginning on, in any case.
func (s *site) widenGuards() {
	for _, r := range s.routes {
		if !s.regex || !r.widens() || r.pattern != nil && !r.letters {
			continue
		}
		end := ""
		if r.exact {
			end = "$"
		}
		r.pattern = regexp.MustCompile("(?i)^" + quote(r.path) + end)
	}
}
