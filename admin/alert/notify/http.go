package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// endpoint is an address that is called over HTTP.
type endpoint struct {
	URL     value             `json:"url"`
	Token   value             `json:"token"` // a bearer token
	Headers map[string]*value `json:"headers"`
	CA      value             `json:"ca"`
}

// request is what differs between the kinds of endpoints.
type request struct {
	method   string
	query    url.Values
	header   http.Header
	body     []byte
	json     any      // the body, if it is not nil
	path     []string // segments that follow those of the URL
	hasToken bool     // it is in the request already, and is not sent as a bearer token
	check    string   // what the user should look at if the request is refused
	mayEcho  bool     // any server may be behind it, so the answer may repeat the request and is not shown
	// judge finds a failure in an answer that the usual rules would misread. It may be nil.
	judge func(*http.Response) *Failure
}

type object = map[string]any

const (
	// leastWait is the pause after an error, as Pushover asks for.
	leastWait = 5 * time.Second
	// deniedWait follows a refused login, and stays below fail2ban's default of five in ten minutes.
	deniedWait = 5 * time.Minute
	// untilChanged is a pause that only new settings end.
	untilChanged = 10 * 365 * 24 * time.Hour
)

func (e *endpoint) values() []*value {
	all := []*value{&e.URL, &e.Token, &e.CA}
	for _, name := range slices.Sorted(maps.Keys(e.Headers)) {
		all = append(all, e.Headers[name])
	}
	return all
}

func (e *endpoint) validate() error {
	if e.URL.SecretKey == "" {
		if _, err := parseURL(e.URL.text); err != nil {
			return err
		}
	}
	for name, v := range e.Headers {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(v.text) {
			return fmt.Errorf("headers: %q or its value is not valid in HTTP", name)
		}
	}
	return cmp.Or(e.Token.credential("token"), validCA(&e.CA))
}

func validCA(ca *value) error {
	var r resolver
	if ca.SecretKey == "" {
		r.tls(ca)
	}
	return r.err
}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("url has to be an address such as https://example.com/hook")
	}
	return u, nil
}

// Host is that of the URL if that is written in place.
func (e *endpoint) Host() string {
	if u, err := parseURL(e.URL.text); err == nil && e.URL.inPlace() {
		return u.Host
	}
	return "(hidden)"
}

func (e *endpoint) call(ctx context.Context, secret Secret, r request) *Failure {
	lookup := &resolver{secret: secret}
	req, err := e.request(ctx, lookup, r)
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: lookup.tls(&e.CA), DisableKeepAlives: true}
	if err := cmp.Or(lookup.err, err); err != nil {
		return lookup.failure(err, false)
	}
	// A redirect would take the credentials elsewhere, or turn the POST into a GET that succeeds without the message.
	client := http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		var withURL *url.Error
		if errors.As(err, &withURL) {
			err = withURL.Err
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no answer within %s", Timeout)
		}
		return lookup.failure(err, false)
	}
	defer resp.Body.Close()
	if r.judge != nil {
		if f := r.judge(resp); f != nil {
			return f
		}
	}
	if resp.StatusCode/100 == 2 {
		return nil
	}
	f := refusal(resp, cmp.Or(r.check, "the url"))
	if r.mayEcho {
		return f
	}
	if reason := reasonIn(resp.Body); reason != "" {
		f.Text += fmt.Sprintf(" (it says: %s)", Line(lookup.failure(errors.New(reason), true).Text, 150))
	}
	return f
}

// reasonIn is why Telegram, Gotify, Pushover, Matrix or Discord has refused a request; "": it does not say.
func reasonIn(answer io.Reader) string {
	var a struct {
		Description, ErrorDescription, Error, Message string
		Errors                                        []string
	}
	_ = json.NewDecoder(io.LimitReader(answer, 4096)).Decode(&a) // a field of another type leaves the rest readable
	return cmp.Or(a.Description, a.ErrorDescription, strings.Join(a.Errors, "; "), a.Error, a.Message)
}

func (e *endpoint) request(ctx context.Context, lookup *resolver, r request) (*http.Request, error) {
	u, err := parseURL(lookup.get(&e.URL))
	if err != nil {
		return nil, err
	}
	if e.URL.refer {
		lookup.hidden = append(lookup.hidden, u.Hostname())
	}
	for _, segment := range lacking(u, r.path) {
		u = u.JoinPath(url.PathEscape(segment))
	}
	if r.json != nil {
		if r.body, err = json.Marshal(r.json); err != nil {
			return nil, fmt.Errorf("encode the message: %w", err)
		}
	}
	if len(u.RequestURI()) > 1 {
		lookup.hidden = append(lookup.hidden, u.RequestURI())
	}
	if len(r.query) > 0 && u.RawQuery != "" {
		u.RawQuery += "&"
	}
	u.RawQuery += r.query.Encode()
	req, err := http.NewRequestWithContext(ctx, r.method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, errors.New("url is not valid")
	}
	req.Header.Set("User-Agent", "rookery")
	maps.Copy(req.Header, r.header)
	if r.json != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if token := lookup.get(&e.Token); token != "" && !r.hasToken {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	for name, v := range e.Headers {
		req.Header.Set(name, lookup.get(v))
	}
	req.Host = cmp.Or(req.Header.Get("Host"), req.Host)
	return req, nil
}

// lacking is the part of a path that a URL does not end with already: services document their URLs in full.
func lacking(u *url.URL, path []string) []string {
	for n := len(path); n > 0; n-- {
		if strings.HasSuffix(strings.TrimSuffix(u.Path, "/"), "/"+strings.Join(path[:n], "/")) {
			return path[n:]
		}
	}
	return path
}

func refusal(resp *http.Response, check string) *Failure {
	code := resp.StatusCode
	f := &Failure{Text: fmt.Sprintf("it answers %d %s", code, http.StatusText(code)), Answered: true, Wait: leastWait}
	switch {
	case code/100 == 3:
		f.Text += "; redirects are not followed, so set url to the final address"
	case code == http.StatusUnauthorized:
		f.Text, f.Wait = f.Text+"; check the token", deniedWait
	case code == http.StatusForbidden: // also the answer of a firewall that dislikes the text
		f.Text, f.Refused = f.Text+"; check the token, and "+check, true
	case code == http.StatusNotFound || code == http.StatusGone:
		f.Text += "; check the url and the token"
	case code == http.StatusTooManyRequests:
		f.Text, f.Wait = f.Text+"; its rate limit or quota is used up", time.Minute
	case code <= http.StatusInternalServerError:
		f.Text, f.Refused = f.Text+"; check "+check, true
	}
	if wait, err := time.ParseDuration(resp.Header.Get("Retry-After") + "s"); err == nil {
		f.Wait = min(max(wait, leastWait), time.Hour)
	}
	return f
}
