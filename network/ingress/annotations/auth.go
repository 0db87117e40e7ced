package annotations

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Auth is a server that is asked about each request: ingress-nginx's external authentication.
type Auth struct {
	URL    string // as it was given
	Scheme string // http or https; "": the request's, which goes only with its host
	Host   string // in lower case; "": the request's
	Port   uint16
	Path   Template // with the query
	Method string   // "": GET
	// Headers are set in the request to it. ResponseHeaders go from its answer to the pod.
	Headers         []Header
	ResponseHeaders []string
	SignIn          Template // where a client is sent after a 401; nil: it gets the 401
}

// Authority is the host with its port, unless that is the scheme's; "": the request's.
func (a *Auth) Authority() string {
	host := a.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if host == "" || a.Port == defaultPort(a.Scheme) {
		return host
	}
	return host + ":" + strconv.Itoa(int(a.Port))
}

func defaultPort(scheme string) uint16 {
	if scheme == "https" {
		return 443
	}
	return 80
}

// signIn is what has been read of an Auth so far.
type signIn struct {
	Auth
	page, param string
	needed      string            // an annotation that makes sense only with auth-url
	aliases     map[string]string // variables of auth_request_set, and those they stand for
}

// auth reads external authentication. HAProxy's annotations of the same names mean something else.
func (r *reader) auth(domain, name, value string) (err error) {
	s := &r.signIn
	if domain != nginx && domain != "ingress.kubernetes.io" || value == "" {
		return errNotMine
	}
	switch name {
	case "auth-url":
		return s.setURL(value)
	case "auth-method":
		if s.Method = strings.ToUpper(value); !slices.Contains([]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}, s.Method) {
			err = fmt.Errorf("%q is not a method such as GET", value)
		}
	case "auth-signin":
		if s.page = value; !strings.HasPrefix(value, "/") && !strings.HasPrefix(value, "$") && !absolute.MatchString(value) {
			r.unserved = append(r.unserved, fmt.Errorf("annotation %s/%s: browsers take %q for a path below the page that "+
				"they asked for, and do not reach the sign-in; begin it with https://, or with / for this host", domain, name, value))
		}
	case "auth-signin-redirect-param":
		s.param = value
	case "auth-response-headers":
		s.ResponseHeaders, err = headerNames(value)
	case "auth-request-redirect":
		var to Template
		to, err = parseTemplate(value, nil)
		s.Headers = append(s.Headers, Header{"X-Auth-Request-Redirect", to})
	case "auth-snippet":
		err = r.authSnippet(value)
	default:
		return errNotMine
	}
	s.needed = name
	return err
}

var (
	urlParts = regexp.MustCompile(`^(https?|\$scheme|\$pass_access_scheme)://([^/?#\s]+)([^#\s]*)$`)
	absolute = regexp.MustCompile(`(?i)^https?://`)
	ownHost  = regexp.MustCompile(`^\$(host|http_host|best_http_host|server_name)(:(\d+|\$server_port))?$`)
)

func (s *signIn) setURL(text string) (err error) {
	s.URL = text
	parts := urlParts.FindStringSubmatch(text)
	if parts == nil {
		return fmt.Errorf("%q is not a URL such as http://authelia.auth.svc.cluster.local/api/authz/auth-request", text)
	}
	if !strings.HasPrefix(parts[1], "$") {
		s.Scheme = parts[1]
	}
	if s.Path, err = parseTemplate("/"+strings.TrimPrefix(parts[3], "/"), nil); err != nil || ownHost.MatchString(parts[2]) {
		return err
	}
	u, err := url.Parse("//" + parts[2])
	if err != nil || u.User != nil || u.Hostname() == "" || s.Scheme == "" || strings.Contains(parts[2], "$") {
		return errors.New("the server has to be a name or an address with http or https, or else $host")
	}
	s.Host, s.Port = strings.TrimSuffix(strings.ToLower(u.Hostname()), "."), defaultPort(s.Scheme)
	if s.Host == "" {
		return errors.New("it names no server")
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			return fmt.Errorf("%q is not a port", u.Port())
		}
		s.Port = uint16(port)
	}
	return nil
}

// headerNames reads a list in which authentik's documentation has lines of comment.
func headerNames(text string) (names []string, err error) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for _, name := range list(line) {
			switch {
			case !httpguts.ValidHeaderFieldName(name) || framing(name) || strings.EqualFold(name, "Host"):
				return nil, fmt.Errorf("%q is not a header that can be passed on", name)
			case http.CanonicalHeaderKey(name) != "Set-Cookie": // that goes to the client, listed or not
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// framing tells the headers that are the proxy's own business.
func framing(name string) bool {
	return slices.Contains([]string{"connection", "upgrade", "content-length", "transfer-encoding", "te", "trailer", "keep-alive"}, strings.ToLower(name))
}

// finishAuth puts the annotations together once all are read.
func (r *reader) finishAuth() (err error) {
	s := &r.signIn
	switch {
	case s.URL == "" && s.needed != "":
		return fmt.Errorf("the annotation %s is for signing in, and none (auth-url) names the server for that", s.needed)
	case s.URL == "":
		return nil
	case s.page != "":
		if s.SignIn, err = parseTemplate(withReturn(s.page, cmp.Or(s.param, "rd")), s.aliases); err != nil {
			return fmt.Errorf("annotation auth-signin: %w", err)
		}
	}
	if len(r.refusals) == 0 {
		r.wants.Auth = &s.Auth
	}
	return nil
}

// withReturn adds the address that the client came for to the sign-in page, unless that has the parameter.
func withReturn(page, param string) string {
	_, query, _ := strings.Cut(page, "?")
	for pair := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(pair, "="); name == param && value != "" {
			return page
		}
	}
	separator := "&"
	if query == "" {
		page, separator = strings.TrimSuffix(page, "?"), "?"
	}
	return page + separator + url.QueryEscape(param) + "=$scheme://$http_host$escaped_request_uri"
}
