package ingress

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// filters change requests and answers as a Gateway's route says. The zero value changes nothing.
type filters struct {
	redirect *gw.HTTPRequestRedirectFilter
	url      *gw.HTTPURLRewriteFilter
	to, from []gw.HTTPHeaderFilter // headers of requests, and of answers
	cors     *gw.HTTPCORSFilter
}

func newFilters(all []gw.HTTPRouteFilter) (f filters) {
	for _, one := range all {
		switch one.Type {
		case gw.HTTPRouteFilterRequestRedirect:
			f.redirect = one.RequestRedirect
		case gw.HTTPRouteFilterURLRewrite:
			f.url = one.URLRewrite
		case gw.HTTPRouteFilterRequestHeaderModifier:
			f.to = append(f.to, *one.RequestHeaderModifier)
		case gw.HTTPRouteFilterResponseHeaderModifier:
			f.from = append(f.from, *one.ResponseHeaderModifier)
		case gw.HTTPRouteFilterCORS:
			f.cors = one.CORS
		}
	}
	return f
}

// answer answers what needs no backend: a redirection, and a browser's question whether it may ask.
func (f filters) answer(w http.ResponseWriter, r *http.Request, route *route, tls bool) bool {
	if f.cors != nil && r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != "" {
		preflight(f.cors, w.Header(), r)
		w.WriteHeader(http.StatusNoContent)
		return true
	}
	if f.redirect == nil {
		return false
	}
	w.Header().Set("Location", location(f.redirect, r, route, tls))
	w.WriteHeader(ptr.Deref(f.redirect.StatusCode, http.StatusFound))
	return true
}

// location is where a request is sent to.
func location(to *gw.HTTPRequestRedirectFilter, r *http.Request, route *route, tls bool) string {
	was, ports := "http", map[string]string{"http": "80", "https": "443"}
	if tls {
		was = "https"
	}
	host, port, err := net.SplitHostPort(r.Host)
	if err != nil {
		host, port = strings.Trim(r.Host, "[]"), ""
	}
	scheme := strings.ToLower(ptr.Deref(to.Scheme, was))
	switch {
	case to.Port != nil:
		port = strconv.Itoa(int(*to.Port))
	case to.Scheme != nil:
		port = ""
	}
	host = string(ptr.Deref(to.Hostname, gw.PreciseHostname(host)))
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if port != "" && port != ports[scheme] {
		host += ":" + port
	}
	u := *r.URL
	if to.Path != nil {
		modify(&u, to.Path, route)
	}
	relay.Tidy(&u)
	u.Scheme, u.Host = scheme, host
	return u.String()
}

// modify changes a path as a filter says. What follows a prefix stays as the client wrote it.
func modify(u *url.URL, m *gw.HTTPPathModifier, r *route) {
	if m.Type == gw.FullPathHTTPPathModifier {
		setPath(u, ptr.Deref(m.ReplaceFullPath, ""))
		return
	}
	setPath(u, strings.TrimRight(ptr.Deref(m.ReplacePrefixMatch, ""), "/")+relay.ReadPath(u).After(r.path))
}

// request changes what a backend sees.
func (f filters) request(out *http.Request, r *route) {
	if f.url != nil {
		if f.url.Hostname != nil {
			out.Host = string(*f.url.Hostname)
		}
		if f.url.Path != nil {
			modify(out.URL, f.url.Path, r)
		}
	}
	change(out.Header, f.to)
}

// response changes what a client sees.
func (f filters) response(resp *http.Response) {
	if origin := resp.Request.Header.Get("Origin"); f.cors != nil && origin != "" {
		allow(f.cors, resp.Header, origin)
	}
	change(resp.Header, f.from)
}

func change(h http.Header, all []gw.HTTPHeaderFilter) {
	for _, f := range all {
		for _, set := range f.Set {
			h.Set(string(set.Name), set.Value)
		}
		for _, add := range f.Add {
			h.Add(string(add.Name), add.Value)
		}
		for _, name := range f.Remove {
			h.Del(name)
		}
	}
}

// preflight answers what a browser asks before a request.
func preflight(c *gw.HTTPCORSFilter, h http.Header, r *http.Request) {
	if !allow(c, h, r.Header.Get("Origin")) {
		return // without the headers the browser keeps away
	}
	list := func(header, asked string, all []string) {
		if slices.Contains(all, "*") {
			all = []string{cmp.Or(asked, "*")} // what was asked for, because * means nothing with credentials
		}
		if len(all) > 0 {
			h.Set(header, strings.Join(all, ", "))
		}
	}
	list("Access-Control-Allow-Methods", r.Header.Get("Access-Control-Request-Method"), texts(c.AllowMethods))
	list("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"), texts(c.AllowHeaders))
	h.Set("Access-Control-Max-Age", strconv.Itoa(int(cmp.Or(c.MaxAge, 5))))
}

func texts[T ~string](all []T) (out []string) {
	for _, t := range all {
		out = append(out, string(t))
	}
	return out
}

// allow sets the headers for an origin, if it is one that may ask.
func allow(c *gw.HTTPCORSFilter, h http.Header, origin string) bool {
	i := slices.IndexFunc(c.AllowOrigins, func(o gw.CORSOrigin) bool { return isOrigin(string(o), origin) })
	if i < 0 {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Add("Vary", "Origin")
	if ptr.Deref(c.AllowCredentials, false) {
		h.Set("Access-Control-Allow-Credentials", "true")
	}
	if len(c.ExposeHeaders) > 0 {
		h.Set("Access-Control-Expose-Headers", strings.Join(texts(c.ExposeHeaders), ", "))
	}
	return true
}

// isOrigin tells whether an origin is the one that a filter has, where a * stands for the beginning of a host's name.
func isOrigin(pattern, origin string) bool {
	before, after, wild := strings.Cut(pattern, "*")
	if !wild {
		return strings.EqualFold(pattern, origin)
	}
	return len(origin) > len(before)+len(after) && strings.EqualFold(origin[:len(before)], before) && strings.EqualFold(origin[len(origin)-len(after):], after) || pattern == "*"
}
