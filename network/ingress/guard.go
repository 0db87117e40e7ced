package ingress

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
)

// guard says who may come to a route. The zero value lets everybody in.
type guard struct {
	refused     bool // something protects the Ingress that cannot be honoured: nobody may come
	allow, deny []netip.Prefix
	login       login // the zero value: nobody is asked
	realm       string
	auth        *authServer // that [handler.withExtras] asks after all else; nil: none
	either      bool        // one of allow, login and auth is enough
}

// any tells whether it keeps somebody out.
func (g *guard) any() bool {
	return g.refused || len(g.allow) > 0 || len(g.deny) > 0 || g.login != (login{}) || g.auth != nil
}

// answer answers a request that may not go on, and returns false for one that may.
func (g *guard) answer(w http.ResponseWriter, r *http.Request, client string, known map[login]*passwords) bool {
	asks := g.login != (login{})
	switch {
	case g.refused:
		http.Error(w, "this Ingress has an access restriction that is invalid or not supported here; see its events",
			http.StatusServiceUnavailable)
	case !g.admits(client, g.either && (asks || g.auth != nil)):
		http.Error(w, "access from this address is not allowed", http.StatusForbidden)
	case !asks, g.either && (g.auth != nil || g.listed(client)):
		return false
	case known[g.login] == nil || known[g.login].err != nil:
		http.Error(w, "the passwords for this Ingress cannot be read; its events say why", http.StatusServiceUnavailable)
	case g.knows(r, known):
		return false
	default:
		w.Header().Set("WWW-Authenticate", fmt.Sprintf("Basic realm=%q, charset=\"UTF-8\"", g.realm))
		http.Error(w, "a user and a password are needed", http.StatusUnauthorized)
	}
	return true
}

// suffices tells whether a request may come without asking the auth server.
func (g *guard) suffices(r *http.Request, client string, known map[login]*passwords) bool {
	return g.either && (g.listed(client) || g.knows(r, known))
}

// knows tells whether a request has a right password.
func (g *guard) knows(r *http.Request, known map[login]*passwords) bool {
	user, password, ok := r.BasicAuth()
	return ok && known[g.login] != nil && known[g.login].err == nil && known[g.login].match(user, password)
}

func (g *guard) listed(client string) bool { return len(g.allow) > 0 && g.admits(client, false) }

// admits tells whether an address may come. unlisted: it need not be among those allowed.
func (g *guard) admits(client string, unlisted bool) bool {
	if len(g.allow) == 0 && len(g.deny) == 0 {
		return true
	}
	ip, err := netip.ParseAddr(client)
	has := func(p netip.Prefix) bool { return p.Contains(ip) }
	return err == nil && !slices.ContainsFunc(g.deny, has) && (unlisted || len(g.allow) == 0 || slices.ContainsFunc(g.allow, has))
}
