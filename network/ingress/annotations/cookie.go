package annotations

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
)

// Cookie is the one that keeps a browser with its pod.
type Cookie struct {
	Name             string // "": one for each Service
	Path             string // "": that of the rule
	Domain           string
	MaxAge, Expires  int // in seconds; 0: it has none
	Secure, HTTPOnly bool
	SecureByTLS      bool // it is Secure if the request has come by TLS
	SameSite         http.SameSite
}

// affinity reads ingress-nginx's, HAProxy's and Traefik's.
func (r *reader) affinity(_, name, value string) error {
	c := &r.cookie
	if setting, ok := strings.CutPrefix(name, "session-cookie-"); ok {
		return c.set(setting, value)
	}
	if setting, ok := strings.CutPrefix(name, "service.sticky.cookie."); ok {
		r.sticky, c.Path = true, cmp.Or(c.Path, "/") // at Traefik any setting turns it on
		return c.set(setting, value)
	}
	switch name {
	case "affinity", "service.sticky.cookie", "cookie-persistence", "cookie-persistence-no-dynamic":
	default:
		return errNotMine
	}
	switch {
	case off(value):
		return nil
	case name == "service.sticky.cookie":
		c.Path = cmp.Or(c.Path, "/")
	case name != "affinity":
		r.sticky, c.Path = true, cmp.Or(c.Path, "/")
		return c.set("name", value)
	case value != "cookie" && value != "true": // the latter is Traefik 1's
		return unserved("the affinity %q is not supported: use cookie", value)
	default:
		c.Name, c.HTTPOnly, c.SecureByTLS = cmp.Or(c.Name, "INGRESSCOOKIE"), true, true
	}
	r.sticky = true
	return nil
}

func (c *Cookie) set(setting, value string) (err error) {
	next := *c
	switch setting {
	case "name":
		next.Name = value
	case "path":
		next.Path = value
	case "domain":
		next.Domain = value
	case "max-age", "maxage":
		next.MaxAge, err = seconds(value)
	case "expires":
		next.Expires, err = seconds(value)
	case "secure":
		next.Secure, err = strconv.ParseBool(value)
	case "httponly":
		next.HTTPOnly, err = strconv.ParseBool(value)
	case "samesite":
		modes := map[string]http.SameSite{"none": http.SameSiteNoneMode, "lax": http.SameSiteLaxMode, "strict": http.SameSiteStrictMode}
		if next.SameSite = modes[strings.ToLower(value)]; next.SameSite == 0 {
			err = strconv.ErrSyntax
		}
	default:
		return errNotMine
	}
	if err != nil || (&http.Cookie{Name: cmp.Or(next.Name, "a"), Path: next.Path, Domain: next.Domain}).Valid() != nil {
		return unserved("%q is not valid for a cookie's %s", value, setting)
	}
	*c = next
	return nil
}

func seconds(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 31)
	return int(n), err
}
