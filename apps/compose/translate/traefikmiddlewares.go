package translate

import (
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

var (
	// htpasswdUser is USER:HASH with a hash that both Traefik and the Ingress know.
	htpasswdUser = regexp.MustCompile(`^[^:\s]+:(\$apr1\$[^$\s]+\$[./\w]{22}|\$2[abxy]\$\d\d\$[./\w]{53}|\{SHA\}[\w+/]{27}=)$`)
	// plainHeaderValue has nothing that nginx's syntax, in which the Ingress is told of headers, would read.
	plainHeaderValue = regexp.MustCompile(`^[\w .,:/=+@*-]*$`)
)

// middleware is the options of one of Traefik's middlewares, on their way to a router.
type middleware struct {
	*traefik
	r       *router
	key     string
	options map[string]string // those that have not been taken yet
}

// applyMiddlewares keeps what the named middlewares do. What may protect and cannot be kept is refused or withheld.
// within are the chains that have led here.
func (t *traefik) applyMiddlewares(r *router, names []string, within []*section) {
	for _, name := range names {
		given := named(t.middlewares, name, r.service)
		switch {
		case given == nil:
			t.withhold(r, r.key+".middlewares", "no label of this project defines %q, which may protect the service: "+
				"define it here with traefik.http.middlewares.…, or take it out of the list", name)
			continue
		case slices.Contains(r.middlewares, given) && !slices.Contains(within, given):
			continue
		case slices.Contains(within, given):
			t.refuse(given.key, "the chain contains itself")
			continue
		}
		r.middlewares = append(r.middlewares, given)
		byKind := map[string]map[string]string{}
		for label, value := range given.values {
			kind, option, _ := strings.Cut(label, ".")
			if byKind[kind] == nil {
				byKind[kind] = map[string]string{}
			}
			byKind[kind][option] = value
		}
		for _, kind := range slices.Sorted(maps.Keys(byKind)) {
			middleware{t, r, given.key + "." + kind, byKind[kind]}.apply(kind, append(slices.Clip(within), given))
		}
	}
}

func (m middleware) apply(kind string, within []*section) {
	switch kind {
	case "chain":
		m.applyMiddlewares(m.r, m.restrictingList(m.key, m.options, "middlewares"), within)
		m.take("middlewares")
	case "basicauth":
		m.basicAuth()
	case "ipallowlist", "ipwhitelist":
		m.allowList()
	case "forwardauth":
		m.forwardAuth()
	case "stripprefix":
		m.stripPrefix()
	case "headers":
		m.headers()
	case "redirectscheme":
		m.take("permanent")
		m.take("port")
		if m.r.toHTTPS = true; m.take("scheme") != "https" {
			m.refuse(m.key, "only a redirect to https can be served: remove the middleware")
		}
	case "buffering":
		if size, err := strconv.ParseUint(m.options["maxrequestbodybytes"], 10, 63); err == nil {
			m.set(ownAnnotation+"max-body-size", fmt.Sprint(size))
		}
		clear(m.options) // the others tune buffers
	case "redirectregex":
		addsSlash := slices.Contains([]string{"$1/", "${1}/"}, m.options["replacement"])
		if !addsSlash && !strings.Contains(m.options["regex"], "well-known") { // the latter as Nextcloud's, for discovery
			m.refuse(m.key, "is not served, and may keep clients from a path: remove the middleware if it does not")
			return
		}
		fallthrough
	case "compress", "retry", "circuitbreaker", "ratelimit", "inflightreq", "errors", "contenttype":
		m.warn(m.key, "has no effect: the Ingress has no such middleware; remove it")
		return
	default:
		m.refuse(m.key, "is not served, and the service may depend on it or be protected by it: remove the middleware "+
			"if neither is so")
		return
	}
	for option := range m.options {
		m.refuse(m.key+"."+option, "is not served, and may protect the service: remove the label if it does not")
	}
}

// take returns an option, which is then known to be kept or harmless.
func (m middleware) take(option string) string {
	value := m.options[option]
	delete(m.options, option)
	return value
}

// set writes an annotation of the Ingress, which has each only once.
func (m middleware) set(annotation, value string) {
	if was, ok := m.r.annotations[annotation]; ok && was != value {
		m.refuse(m.key, "the router %s has another middleware of this kind, and one can be served: join the two", m.r.name)
	}
	m.r.annotations[annotation] = value
}

func (m middleware) basicAuth() {
	users := commaList(m.take("users"))
	switch {
	case m.take("usersfile") != "":
		m.refuse(m.key+".usersfile", "the file is Traefik's: put its lines into the label basicauth.users, with commas")
	case len(users) == 0 || slices.ContainsFunc(users, func(user string) bool { return !htpasswdUser.MatchString(user) }):
		m.refuse(m.key+".users", "has to be USER:HASH from `htpasswd -nB USER`, with each $ written as $$")
	case m.r.users != "":
		m.refuse(m.key, "the router %s asks for a password twice: join the two middlewares", m.r.name)
	}
	m.r.users = strings.Join(users, "\n") + "\n"
	m.set(nginxAnnotation+"auth-type", "basic")
	if realm := m.take("realm"); realm != "" {
		m.set(nginxAnnotation+"auth-realm", realm)
	}
	if isTrue(m.take("removeheader")) {
		m.requestHeader("Authorization", "")
	}
}

func (m middleware) allowList() {
	ranges := commaList(m.take("sourcerange"))
	invalid := func(text string) bool {
		_, err1 := netip.ParsePrefix(text)
		_, err2 := netip.ParseAddr(text)
		return err1 != nil && err2 != nil
	}
	if len(ranges) == 0 || slices.ContainsFunc(ranges, invalid) {
		m.refuse(m.key+".sourcerange", "has to be networks such as 192.168.1.0/24, with commas")
	}
	m.take("rejectstatuscode")
	m.set(nginxAnnotation+"allowlist-source-range", strings.Join(ranges, ","))
}

// forwardedHeaders are what Traefik tells an auth server of the request.
const forwardedHeaders = "proxy_set_header X-Forwarded-Method $request_method; " +
	"proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Host $http_host; " +
	"proxy_set_header X-Forwarded-Uri $request_uri;"

func (m middleware) forwardAuth() {
	address := m.take("address")
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil ||
		strings.ContainsAny(address, "$# ") {
		m.refuse(m.key+".address", "is not a URL such as http://authelia:9091/api/authz/forward-auth")
		return
	}
	if server := m.serviceKnownAs(u.Hostname()); server != nil {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			port = map[string]uint64{"http": 80, "https": 443}[u.Scheme]
		}
		m.r.auth = backend{server.pod, int32(port)}
		u.Host = fmt.Sprintf("%s.%s.svc:%d", m.serviceName(server.pod, "http"), m.plan.Namespace, port)
	} else if !strings.ContainsAny(u.Hostname(), ".:") {
		m.refuse(m.key+".address", "this project has no service %q: for one of another project, write the URL of its "+
			"own host, such as https://auth.home.arpa%s", u.Hostname(), u.EscapedPath())
	}
	m.set(nginxAnnotation+"auth-url", u.String())
	m.set(nginxAnnotation+"auth-snippet", forwardedHeaders)
	m.set(ownAnnotation+"auth-relay", "true")
	if names := commaList(m.take("authresponseheaders")); len(names) > 0 {
		if slices.ContainsFunc(names, func(name string) bool { return !httpguts.ValidHeaderFieldName(name) }) {
			m.refuse(m.key+".authresponseheaders", "has to be names of headers, with commas")
		}
		m.set(nginxAnnotation+"auth-response-headers", strings.Join(names, ","))
	}
	// No client's X-Forwarded-* is trusted, all cookies of the answer reach the client, and its body is bounded.
	for _, harmless := range []string{"trustforwardheader", "addauthcookiestoresponse", "maxresponsebodysize"} {
		m.take(harmless)
	}
}

// serviceKnownAs finds a service by a name that it has on a network; nil: there is none.
func (t *translation) serviceKnownAs(name string) *service {
	for _, s := range t.services() {
		names := []string{s.Name, s.ContainerName, s.Hostname}
		for _, network := range s.Networks {
			if network != nil {
				names = append(names, network.Aliases...)
			}
		}
		if slices.ContainsFunc(names, func(has string) bool { return strings.EqualFold(has, name) }) {
			return s
		}
	}
	return nil
}

// stripPrefix is kept where it strips what the rule matches, as it nearly always does.
func (m middleware) stripPrefix() {
	prefixes := commaList(m.take("prefixes"))
	m.take("forceslash")
	for _, at := range m.r.matches {
		i := slices.IndexFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(at.path, prefix) })
		if i < 0 || strings.TrimRight(prefixes[i], "/") != strings.TrimRight(at.path, "/") {
			m.refuse(m.key, "only the path of the rule itself can be stripped, and the router %s has %s: give the "+
				"prefix a router with just that PathPrefix", m.r.name, at.path)
		}
	}
	m.set("traefik.ingress.kubernetes.io/rewrite-target", "/")
}

func (m middleware) headers() {
	for _, option := range slices.Sorted(maps.Keys(m.options)) {
		name, ofRequest := strings.CutPrefix(option, "customrequestheaders.")
		value := m.options[option]
		switch {
		case option == "allowedhosts", ofRequest && (!httpguts.ValidHeaderFieldName(name) ||
			!plainHeaderValue.MatchString(name+value)):
			continue // and so it is refused
		case ofRequest && slices.Contains([]string{"x-forwarded-proto", "connection", "upgrade"}, name): // the proxy's own
		case ofRequest:
			m.requestHeader(name, value)
		case option == "sslredirect":
			m.r.toHTTPS = m.r.toHTTPS || isTrue(value)
		default:
			m.warn(m.key, "the Ingress sets no headers of responses, such as those for HSTS and CORS: have the "+
				"service set them")
		}
		m.take(option)
	}
}

// requestHeader sets a header for the pod; an empty value removes it.
func (m middleware) requestHeader(name, value string) {
	m.r.annotations[nginxAnnotation+"configuration-snippet"] += fmt.Sprintf("proxy_set_header %s %q;\n", name, value)
}
