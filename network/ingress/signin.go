package ingress

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// authTimeout is how long an auth server may take, finding it included.
const authTimeout = 30 * time.Second

// maxAuthBody is how much of an auth server's answer is read.
const maxAuthBody = 64 << 10

// errAuthPath is of a request whose values would lead to another path of the auth server than auth-url means.
var errAuthPath = errors.New("the path for the auth server is not valid")

// signIn asks the route's auth server about a request, as nginx's auth_request does. It returns the header of an answer
// that lets the request in. Otherwise it has answered the client.
func (h *handler) signIn(w http.ResponseWriter, v variables, x *exchange, t *table) (answer http.Header, ok bool) {
	server := x.route.options.guard.auth
	resp, err := h.askAuth(v, x.route, t)
	switch {
	case err != nil && v.r.Context().Err() != nil:
		w.WriteHeader(statusClientGone)
		return nil, false
	case errors.Is(err, errAuthPath):
		http.Error(w, err.Error(), http.StatusBadRequest)
		return nil, false
	case err != nil:
		h.auth.note(server, err)
		http.Error(w, "the authentication server cannot be reached; `rookery status` says why", http.StatusServiceUnavailable)
		return nil, false
	}
	status := resp.StatusCode
	if server.relay && status/100 > 2 && status/100 < 5 {
		h.auth.note(server, nil)
		relayAnswer(w, resp)
		return nil, false
	}
	if status/100 != 2 && status != http.StatusUnauthorized && status != http.StatusForbidden {
		h.auth.note(server, answerError(status))
		http.Error(w, "the authentication server answered with an unexpected status", http.StatusInternalServerError)
		return nil, false
	}
	h.auth.note(server, nil)
	if status/100 == 2 {
		x.extras.cookies = resp.Header["Set-Cookie"]
		return resp.Header, true
	}
	for _, name := range []string{"Set-Cookie", "Www-Authenticate"} {
		w.Header()[name] = resp.Header[name]
	}
	w.Header().Set("Cache-Control", "no-store")
	if v.answer = resp.Header; status == http.StatusUnauthorized && server.SignIn != nil {
		w.Header().Del("Www-Authenticate")
		w.Header().Set("Location", server.SignIn.Expand(v.value))
		status = http.StatusFound
	}
	http.Error(w, http.StatusText(status), status)
	return nil, false
}

// relayAnswer gives the client an auth server's refusal, or its redirect to the sign-in.
func relayAnswer(w http.ResponseWriter, resp *http.Response) {
	for _, name := range []string{"Location", "Set-Cookie", "Www-Authenticate", "Content-Type", "Content-Encoding", "Retry-After"} {
		if values := resp.Header[name]; values != nil {
			w.Header()[name] = values
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // from memory, to a client that may be gone
}

// answerError is the status of an auth server's answer that is neither 2xx, 401 nor 403.
type answerError int

func (e answerError) Error() string {
	return fmt.Sprintf("it answers %d %s, where 2xx, 401 or 403 is expected", int(e), http.StatusText(int(e)))
}

// askAuth returns the auth server's answer; with its body, in memory, only if that is relayed. Redirects are not followed.
func (h *handler) askAuth(v variables, protected *route, t *table) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(v.r.Context(), authTimeout)
	defer cancel()
	server := protected.options.guard.auth
	req, err := server.request(v)
	if err != nil {
		return nil, err
	}
	at, err := h.locate(ctx, t, protected, req.URL)
	if err != nil {
		return nil, err
	}
	var resp *http.Response
	if at.backend != nil {
		if at.route != nil {
			at.route.rewrite(req.URL)
		}
		x := &exchange{route: protected, backend: at.backend, client: v.client}
		resp, err = h.to.RoundTrip(req.WithContext(context.WithValue(ctx, exchangeKey{}, x)))
	} else {
		resp, err = h.auth.outside.RoundTrip(req.WithContext(context.WithValue(ctx, addressesKey{}, at.addresses)))
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	relay.TrimNames(resp.Header)
	if server.relay && resp.StatusCode/100 > 2 {
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxAuthBody))
		resp.Body = io.NopCloser(bytes.NewReader(body))
		return resp, err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		_, _ = io.CopyN(io.Discard, resp.Body, maxAuthBody) // only so that the connection can be used again
	}
	return resp, nil
}

// request is what the auth server is sent: the client's headers without its body, and what ingress-nginx adds.
func (s *authServer) request(v variables) (*http.Request, error) {
	u, err := url.ParseRequestURI(strings.ReplaceAll(s.Path.Expand(v.value), " ", "%20"))
	if err != nil || strings.Contains(u.Path+"/", "/../") {
		return nil, errAuthPath
	}
	u.Scheme, u.Host = cmp.Or(s.Scheme, v.value("scheme")), cmp.Or(s.Authority(), v.value("host"))
	header := headerWithout(v.r.Header, func(name string) bool { return identity(name) || notForAuth(name) })
	header.Del("Connection")
	uri := v.value("request_uri")
	for name, value := range map[string]string{
		"X-Original-URL": v.value("scheme") + "://" + v.authority() + uri, "X-Original-URI": uri, "X-Original-Method": v.r.Method,
		"X-Scheme": v.value("scheme"), "X-Real-IP": v.client, "X-Forwarded-For": v.client, "X-Auth-Request-Redirect": uri,
		"X-Sent-From": "nginx-ingress-controller", "User-Agent": v.r.UserAgent(),
	} {
		header.Set(name, value)
	}
	v.set(header, s.Headers)
	host := cmp.Or(header.Get("Host"), u.Host)
	header.Del("Host")
	return &http.Request{Method: cmp.Or(s.Method, http.MethodGet), URL: u, Host: host, Header: header}, nil
}

// notForAuth tells a client's headers that are about its connection or its body, and those from which auth servers read
// what is asked for and by whom.
func notForAuth(spelling string) bool {
	switch spelling {
	case "keep-alive", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade", "http2-settings", "expect", "content-length",
		"forwarded", "x-real-ip", "x-scheme", "x-sent-from", "x-rewrite-url":
		return true
	}
	return strings.HasPrefix(spelling, "x-forwarded-") || strings.HasPrefix(spelling, "x-original-")
}
