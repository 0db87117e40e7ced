package ingress

import (
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
)

// extras is what a request has whose route has a sign-in, headers to set, or a cookie for affinity. Others have none.
type extras struct {
	byTLS   bool
	prefer  *endpoint // is asked first; may be nil
	cookies []string  // that the auth server has set
}

// withExtras answers a request that the guard's addresses and passwords have let pass.
func (h *handler) withExtras(w http.ResponseWriter, r *http.Request, x *exchange, t *table) {
	o := &x.route.options
	x.backend, x.extras = x.route.backend, &extras{byTLS: h.byTLS(r)}
	if o.affinity != nil {
		x.extras.prefer = o.affinity.endpoint(r)
	}
	if o.guard.auth == nil && len(o.headers) == 0 {
		h.proxy(w, r, x)
		return
	}
	v := variables{r: r, client: x.client, port: x.port, byTLS: x.extras.byTLS}
	if o.guard.auth != nil && !o.guard.suffices(r, x.client, t.passwords) {
		var ok bool
		if v.answer, ok = h.signIn(w, v, x, t); !ok {
			x.backend = nil
			return
		}
	}
	h.proxy(w, identified(v, o), x)
}

// addCookies adds those of the auth server and of the affinity to the header of a pod's response.
func (x *exchange) addCookies(header http.Header) {
	for _, c := range x.extras.cookies {
		header.Add("Set-Cookie", c)
	}
	if a, was := x.route.options.affinity, x.extras.prefer; a != nil && (was == nil || was.addr != x.endpoint) {
		if c := a.setCookie(x.endpoint, x.extras.byTLS); c != "" {
			header.Add("Set-Cookie", c)
		}
	}
}

// identified is the request with the headers that the auth server and the Ingress give it, and with nothing of the
// client's that a pod could take for one of them.
func identified(v variables, o *options) *http.Request {
	ours, auth := map[string]bool{}, o.guard.auth
	for _, h := range o.headers {
		ours[spelling(h.Name)] = true
	}
	if auth != nil {
		for _, name := range auth.ResponseHeaders {
			ours[spelling(name)] = true
		}
	}
	out := *v.r
	out.Trailer = nil // some servers add them to the headers
	out.Header = headerWithout(v.r.Header, func(name string) bool { return ours[name] || auth != nil && identity(name) })
	if auth != nil {
		for _, name := range auth.ResponseHeaders {
			if values := v.answer.Values(name); len(values) > 0 {
				out.Header[http.CanonicalHeaderKey(name)] = values
			}
		}
	}
	v.set(out.Header, o.headers)
	return &out
}

// headerWithout copies a header but for the fields whose [spelling] drop names. It takes them out of Connection too, by which
// a client could have the proxy remove what is set in their place.
func headerWithout(header http.Header, drop func(spelling string) bool) http.Header {
	out := make(http.Header, len(header))
	for name, values := range header {
		if name != "Connection" && !drop(spelling(name)) {
			out[name] = values
		}
	}
	for option := range strings.SplitSeq(strings.Join(header["Connection"], ","), ",") {
		if option = strings.TrimSpace(option); option != "" && !drop(spelling(option)) {
			out.Add("Connection", option)
		}
	}
	return out
}

// spelling is the same for all names of headers that CGI and its heirs do not tell apart: Remote_User is remote-user.
func spelling(name string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || '0' <= c && c <= '9' {
			return c
		}
		return '-'
	}, strings.ToLower(name))
}

// identity tells the headers in which Authelia, authentik and oauth2-proxy name a user, whether an Ingress lists them or not.
func identity(spelling string) bool {
	switch spelling {
	case "remote-user", "remote-name", "remote-groups", "remote-email",
		"x-forwarded-user", "x-forwarded-email", "x-forwarded-groups", "x-forwarded-preferred-username", "x-forwarded-access-token":
		return true
	}
	return strings.HasPrefix(spelling, "x-authentik-") || strings.HasPrefix(spelling, "x-auth-request-")
}

// variables are nginx's, of one request.
type variables struct {
	r      *http.Request
	client string
	port   uint16
	byTLS  bool
	answer http.Header // of the auth server; nil: there is none yet
}

// set sets headers as proxy_set_header does: an empty value removes one.
func (v variables) set(to http.Header, headers []annotations.Header) {
	for _, h := range headers {
		if value := h.Value.Expand(v.value); value != "" {
			to.Set(h.Name, value)
		} else {
			to.Del(h.Name)
		}
	}
}

// value is that of a variable that [annotations.Template] allows.
func (v variables) value(name string) string {
	switch name {
	case "scheme":
		if v.byTLS {
			return "https"
		}
		return "http"
	case "host":
		return hostOf(v.r.Host)
	case "http_host":
		return v.authority()
	case "server_port":
		return strconv.Itoa(int(v.port))
	case "remote_addr":
		return v.client
	case "request_method":
		return v.r.Method
	case "request_uri":
		return v.r.URL.RequestURI()
	case "escaped_request_uri":
		return strings.ReplaceAll(url.QueryEscape(v.r.URL.RequestURI()), "+", "%20")
	case "uri":
		return (&url.URL{Path: clean(v.r.URL.Path)}).EscapedPath()
	case "args":
		return v.r.URL.RawQuery
	case "is_args":
		return "?"[:min(1, len(v.r.URL.RawQuery))]
	}
	header := v.r.Header
	if strings.HasPrefix(name, "upstream_") {
		header = v.answer
	}
	_, field, _ := strings.Cut(name, "http_")
	return strings.Join(header.Values(strings.ReplaceAll(field, "_", "-")), ", ")
}

// authority is the request's host as the rules have read it, with its port: an auth server must not see another host
// in "App.example." than the proxy did.
func (v variables) authority() string {
	host := hostOf(v.r.Host)
	if _, port, err := net.SplitHostPort(v.r.Host); err == nil {
		if _, err := strconv.ParseUint(port, 10, 16); err == nil {
			return net.JoinHostPort(host, port)
		}
	}
	return host
}
