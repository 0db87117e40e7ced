package ingress

import (
	"cmp"
	"iter"
	"net/http"
	"path"
	"regexp"
	"strings"

	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// table says where requests go. It is never changed.
type table struct {
	exact, wildcard map[string]*site // by host; by what follows "*."
	below           map[string]*site // the same for Gateways, where a wildcard stands for several labels
	any             *site            // rules without a host
	fallbacks       []*route         // the first that counts for a host has it; none: 404
	certs           map[string]certRef
	shown           map[string]hosts.Claim // by which certs has its keys
	signIns         []*route               // those with an auth server
	used            map[string]bool        // Services, NAMESPACE/NAME
	logins          map[login]bool         // that routes ask for
	passwords       map[login]*passwords
	trusts          map[string]bool  // the keys of BackendTLSPolicies that backends have
	doors           map[uint16]*door // of Gateways with addresses of their own, by the peers' port
	raw             bool             // of a listener behind a door: it is for connections of TLSRoutes
	behindDoor      bool             // it is such a listener's, raw or not
	holders         *hosts.Holders   // who is barred from the site's own names; may be nil
}

func newTable() *table {
	return &table{
		exact: map[string]*site{}, wildcard: map[string]*site{}, below: map[string]*site{}, any: &site{},
		certs: map[string]certRef{}, shown: map[string]hosts.Claim{},
	}
}

// site is what is under one host.
type site struct {
	routes   []*route // the one that decides first
	fallback *route   // the default backend of an Ingress with this host; may be nil
	tls      bool
	secured  hosts.Claim // by which it has tls
	stream   *stream     // of a TLSRoute; nil: none
	regex    bool        // an Ingress with this host has ingress-nginx's regular expressions
	// shut are the claims of other namespaces on wider names that do not count for this host; nil: none.
	shut map[hosts.Claim]bool
}

// route is one path of one Ingress.
type route struct {
	exact   bool
	path    string         // without a slash at the end, unless exact
	pattern *regexp.Regexp // of the path, instead; may be nil
	letters bool           // pattern only says that path is a prefix by letters
	claim   hosts.Claim    // by which it has its host
	ingress string         // NAMESPACE/NAME, of a Gateway's route too
	backend *backend       // nil: parts has them
	options options

	// The rest is of Gateways' routes.
	only    *only   // what else a request has to be like; nil: nothing
	without bool    // TLS; else only with it, unless both are
	with    bool    // TLS
	parts   *parts  // between which the requests are divided
	filters filters // what is done to requests and answers
}

// before is upstream's precedence: the longest path, and of two that are equal Exact.
func before(a, b *route) int {
	if c := cmp.Compare(len(b.path), len(a.path)); c != 0 {
		return c
	}
	if a.exact != b.exact {
		if a.exact {
			return -1
		}
		return 1
	}
	return b.only.narrow(a.only)
}

// sites are all, those behind doors too.
func (t *table) sites() []*site {
	out := []*site{t.any}
	for _, m := range []map[string]*site{t.exact, t.wildcard, t.below} {
		for _, s := range m {
			out = append(out, s)
		}
	}
	for _, d := range t.doors {
		for _, l := range d.listeners {
			out = append(out, l.sites()...)
		}
	}
	return out
}

// site returns the one of a rule's host, made if need be.
func (t *table) site(host string) *site {
	host = strings.ToLower(host)
	if host == "" {
		return t.any
	}
	in := t.exact
	if parent, ok := strings.CutPrefix(host, "*."); ok {
		in, host = t.wildcard, parent
	}
	if in[host] == nil {
		in[host] = &site{}
	}
	return in[host]
}

// find returns the site that a rule's host names, nil if no rule does.
func (t *table) find(host string) *site {
	if host == "" {
		return t.any
	}
	if parent, ok := strings.CutPrefix(host, "*."); ok {
		return t.wildcard[parent]
	}
	return t.exact[host]
}

// ask is what a route is looked for by.
type ask struct {
	path string // decoded
	tls  bool
	req  *http.Request // nil: one without any headers and parameters
}

// match finds the route of a request; nil if no rule has it. tls says that the host is
// to be reached by TLS. host is in lower case, without port.
func (t *table) match(host string, a ask) (r *route, tls bool) {
	raw := a
	a.path = clean(a.path)
	if r, tls = t.first(host, a); a.path == raw.path {
		return r, tls
	}
	// The pod gets the path as it came, and may take /admin/../open for a part of /admin.
	switch literal, _ := t.first(host, raw); {
	case literal == nil || !literal.options.guard.any():
	case r == nil || !r.options.guard.any():
		return literal, tls
	case r.ingress != literal.ingress && strings.Contains(raw.path, "/.."):
		return nil, tls // two guards have a say, and only one could be asked
	}
	return r, tls
}

// first is match for a path that is taken as it is.
func (t *table) first(host string, a ask) (_ *route, tls bool) {
	var fallback *route
	var shut map[hosts.Claim]bool // of the narrowest site
	narrowest, barred := true, t.barredAt(host)
	counts := func(c hosts.Claim) bool { return (shut == nil || !shut[c]) && !barred[c.Namespace] }
	for s := range t.of(host) {
		if narrowest {
			shut, narrowest = s.shut, false
		}
		tls = tls || s.tls && counts(s.secured)
		for _, r := range s.routes {
			if r.matches(a) && counts(r.claim) {
				return r, tls
			}
		}
		if fallback == nil && s.fallback != nil && counts(s.fallback.claim) {
			fallback = s.fallback
		}
	}
	for _, r := range t.fallbacks {
		if fallback == nil && counts(r.claim) {
			fallback = r
		}
	}
	return fallback, tls
}

// of are the sites that a host has, the one with the longest name first.
func (t *table) of(host string) iter.Seq[*site] {
	return func(yield func(*site) bool) {
		_, parent, _ := strings.Cut(host, ".")
		for _, s := range []*site{t.exact[host], t.wildcard[parent]} {
			if s != nil && !yield(s) {
				return
			}
		}
		for ; len(t.below) > 0 && parent != ""; _, parent, _ = strings.Cut(parent, ".") {
			if s := t.below[parent]; s != nil && !yield(s) {
				return
			}
		}
		yield(t.any)
	}
}

// known tells whether there is a rule for a host; pattern is the rule's own.
func (t *table) known(host string) (pattern string, ok bool) {
	if t.exact[host] != nil {
		return host, true
	}
	if _, parent, cut := strings.Cut(host, "."); cut && t.wildcard[parent] != nil {
		return "*." + parent, true
	}
	for _, parent, cut := strings.Cut(host, "."); cut; _, parent, cut = strings.Cut(parent, ".") {
		if t.below[parent] != nil {
			return host, true
		}
	}
	return "", false
}

func (r *route) matches(a ask) bool {
	return r.hasPath(a.path) && (r.with == r.without || r.with == a.tls) && r.only.matches(a.req)
}

// hasPath is upstream's: Prefix is by whole elements of the path.
func (r *route) hasPath(p string) bool {
	if r.pattern != nil {
		return r.pattern.MatchString(p)
	}
	if r.exact {
		return p == r.path
	}
	rest, ok := strings.CutPrefix(p, r.path)
	return ok && (rest == "" || rest[0] == '/')
}

// clean resolves what a request's path may hide in dots and double slashes, so that no
// rule is got around with them. A slash at its end stays.
func clean(p string) string {
	out := path.Clean("/" + p)
	if (strings.HasSuffix(p, "/") || strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..")) && out != "/" {
		out += "/"
	}
	return out
}

func orAny(host string) string {
	if host == "" {
		return "*"
	}
	return host
}
