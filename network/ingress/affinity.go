package ingress

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// affinity keeps a browser with one pod by a cookie. Its value is a hash of the pod's address, so every peer reads it
// alike and none has to remember anything.
type affinity struct {
	cookie  annotations.Cookie
	byValue map[string]*endpoint
	values  map[string]string // by the endpoints' addresses
}

// stick gives a route the affinity that its options ask for. path is its rule's.
func (b *builder) stick(r *route, path string) {
	if r.options.cookie == nil {
		return
	}
	a := &affinity{cookie: *r.options.cookie, byValue: map[string]*endpoint{}, values: map[string]string{}}
	service, _, _ := strings.Cut(r.backend.service, ":")
	if plain := strings.NewReplacer(".", "").Replace(path); regexp.QuoteMeta(plain) != plain {
		path = "" // an expression is no cookie's path
	}
	a.cookie.Path = cmp.Or(a.cookie.Path, strings.TrimRight(path, "/"), "/")
	a.cookie.Name = cmp.Or(a.cookie.Name, "_"+digest(service)[:5])
	at := map[string]int{}
	for _, e := range r.backend.endpoints {
		at[addressOf(e.addr)]++
	}
	for _, e := range r.backend.endpoints {
		value := digest(service + " " + addressOf(e.addr)) // so that all ports of a Service lead to one pod
		if at[addressOf(e.addr)] > 1 {
			value = digest(service + " " + e.addr) // several endpoints on one machine
		}
		if s := r.backend.shares; s == nil || slices.Contains(s.turns, s.of[e]) { // else an update has taken its share away
			a.byValue[value], a.values[e.addr] = e, value
		}
	}
	r.options.affinity = a
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// endpoint is the one that the request's cookie names; nil: none that is ready.
func (a *affinity) endpoint(r *http.Request) *endpoint {
	for _, c := range r.CookiesNamed(a.cookie.Name) {
		if e := a.byValue[c.Value]; e != nil {
			return e
		}
	}
	return nil
}

// setCookie is the Set-Cookie that names the endpoint at an address; "": it has no value.
func (a *affinity) setCookie(addr string, byTLS bool) string {
	if a.values[addr] == "" {
		return ""
	}
	c := a.cookie
	cookie := http.Cookie{
		Name: c.Name, Value: a.values[addr], Path: c.Path, Domain: c.Domain, MaxAge: c.MaxAge, HttpOnly: c.HTTPOnly, SameSite: c.SameSite,
		Secure: c.Secure || c.SecureByTLS && byTLS,
	}
	if c.Expires > 0 {
		// Max-Age goes before Expires in browsers, and does not depend on this peer's clock.
		cookie.Expires, cookie.MaxAge = time.Now().Add(time.Duration(c.Expires)*time.Second), cmp.Or(c.MaxAge, c.Expires)
	}
	return cookie.String()
}
