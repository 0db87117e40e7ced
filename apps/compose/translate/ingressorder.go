package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// covers tells whether m has all requests that o has.
func (m match) covers(o match) bool {
	return (m.host == "" || m.host == o.host) && m.coversPath(o)
}

func (m match) coversPath(o match) bool {
	if m.exact {
		return o.exact && m.path == o.path
	}
	return strings.HasPrefix(o.path, m.path)
}

// protected tells whether the router keeps some clients out.
func (r *router) protected() bool {
	return r.users != "" || r.annotations[nginxAnnotation+"auth-url"] != "" ||
		r.annotations[nginxAnnotation+"allowlist-source-range"] != ""
}

// sameAs tells whether two routers treat a request alike, TLS aside.
func (r *router) sameAs(o *router) bool {
	return r.backend == o.backend && r.users == o.users && maps.Equal(r.annotations, o.annotations)
}

// dropWithheld takes from all routers what overlaps a withheld one: an open router for / would get a protected /admin.
func (t *translation) dropWithheld(all []*router) []*router {
	for _, r := range all {
		r.matches = slices.DeleteFunc(r.matches, func(m match) bool {
			overlaps := slices.ContainsFunc(t.withheld, func(w match) bool {
				wildcard, is := strings.CutPrefix(m.host, "*")
				return m.host == w.host || m.host == "" || w.host == "" || is && strings.HasSuffix(w.host, wildcard)
			})
			if overlaps && !r.withheld {
				t.warn(r.key, "the Ingress does not serve %s%s either, until it serves all routers of that host", m.host, m.path)
			}
			return overlaps
		})
	}
	return all
}

// arbitrate leaves each request to one router. Traefik has routers for HTTP and for HTTPS, and takes the one with the
// highest priority; an Ingress has one rule for both, and the most specific one counts. Where the two differ, plain
// HTTP is redirected and the router that Traefik would choose for HTTPS counts.
func (t *translation) arbitrate(all []*router) (kept []*router) {
	rank := func(r *router) int {
		if r.secure {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(all, func(a, b *router) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.priority, a.priority))
	})
	for _, r := range all {
		if r.plain = !r.secure; r.secure && !r.toHTTPS { // it is plain too if a twin serves each of its requests by HTTP
			r.plain = !slices.ContainsFunc(r.matches, func(m match) bool {
				i := slices.IndexFunc(all, func(o *router) bool { return !o.secure && slices.Contains(o.matches, m) })
				return i < 0 || !all[i].sameAs(r)
			})
		}
	}
	for _, r := range all {
		var matches []match
		for _, m := range r.matches {
			if !slices.Contains(matches, m) && !t.shadowed(r, m, kept) {
				matches = append(matches, m)
			}
		}
		if r.matches = matches; len(matches) > 0 {
			kept = append(kept, r)
		}
	}
	return kept
}

// shadowed tells whether one of the routers before r gets all requests of its match.
func (t *translation) shadowed(r *router, m match, before []*router) bool {
	for _, o := range before {
		for _, other := range o.matches {
			switch twins := other == m; {
			case twins && r.sameAs(o):
				return true
			case twins && (r.name == "" || o.name == ""):
				t.refuse(r.key, "the host %s is also that of %s: remove one of the two", m.host, o.key)
				return true
			case r.name == "" || o.name == "":
			case r.secure != o.secure && (twins || other.covers(m) && o.protected()):
				t.warn(r.key, "plain HTTP for %s%s is redirected to HTTPS, which the router %s serves: HTTP and HTTPS "+
					"cannot be routed apart", m.host, m.path, o.name)
				return true
			case other.covers(m) && r.secure == o.secure:
				t.warn(r.key, "gets no request for %s%s, as with Traefik: the router %s has a higher priority, or the "+
					"same", m.host, m.path, o.name)
				return true
			case other.host == "" && m.host != "" && m.coversPath(other) && o.protected():
				t.refuse(o.key, "protects %s of all hosts, and here the router %s would get that path of %s: add "+
					"Host(`%s`) to the rule", other.path, r.name, m.host, m.host)
			}
		}
	}
	return false
}
