package ingress

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// AuthFailure is a server for signing in that this peer cannot ask.
type AuthFailure struct {
	Server    string   // the host and port of its auth-url
	Ingresses []string // that let nobody in for it, NAMESPACE/NAME, sorted
	Err       error
}

// AuthFailures are the auth servers whose last request has failed, sorted. It does not wait: one that no visitor has
// tried for a while is dialled in the background, and a later call has the outcome. It may be called concurrently.
func (p *Proxy) AuthFailures() (all []AuthFailure) {
	h := p.handler.Load()
	if h == nil {
		return nil
	}
	t, by := h.table.Load(), map[string]AuthFailure{}
	for _, r := range t.signIns {
		s := r.options.guard.auth
		if s.err != nil {
			continue // the leader tells of that, once for all peers
		}
		due, err := h.auth.outcome(s)
		if due {
			go h.probe(t, r)
		}
		if server := cmp.Or(s.Authority(), r.claim.Host, "$host"); err != nil && !slices.Contains(by[server].Ingresses, r.ingress) {
			by[server] = AuthFailure{server, append(by[server].Ingresses, r.ingress), cmp.Or(by[server].Err, err)}
		}
	}
	for _, server := range slices.Sorted(maps.Keys(by)) {
		slices.Sort(by[server].Ingresses)
		all = append(all, by[server])
	}
	return all
}

// note remembers how asking a server has ended.
func (c *authClient) note(s *authServer, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.state(s)
	state.err, state.asked, state.probing = err, time.Now(), false
}

// outcome is how the last attempt to ask a server has ended. If due, the caller has to probe it.
func (c *authClient) outcome(s *authServer) (due bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state, pause := c.state(s), time.Minute
	var dial *net.OpError
	switch {
	case s.backend != nil && len(s.backend.endpoints) == 0:
		return false, errNoEndpoints
	case errors.Is(state.err, errNoEndpoints), errors.As(state.err, &dial) && dial.Op == "dial":
		pause = 10 * time.Second
	case errors.As(state.err, new(answerError)):
		pause = 5 * time.Minute // a connection says nothing about this, so it stands until a visitor gets another answer
	}
	if due = !state.probing && time.Since(state.asked) > pause; due {
		state.probing = true
	}
	return due, state.err
}

// probe connects to the auth server of a route, and sends no request.
func (h *handler) probe(t *table, protected *route) {
	ctx, cancel := context.WithTimeout(context.Background(), authTimeout)
	defer cancel()
	s := protected.options.guard.auth
	if s.Host == "" && !hosts.Exact(protected.claim.Host) {
		h.auth.note(s, nil) // only a visitor can say which host it is
		return
	}
	visit := &http.Request{Method: http.MethodGet, Host: protected.claim.Host, URL: &url.URL{Path: "/"}}
	h.auth.note(s, h.connectAuth(ctx, t, protected, variables{r: visit, byTLS: true}))
}

func (h *handler) connectAuth(ctx context.Context, t *table, protected *route, v variables) error {
	req, err := protected.options.guard.auth.request(v)
	if err != nil {
		return err
	}
	at, err := h.locate(ctx, t, protected, req.URL)
	if err != nil {
		return err
	}
	var conn net.Conn
	done := func() {}
	if at.backend != nil {
		conn, done, err = h.to.connect(ctx, at.backend, "")
	} else {
		conn, err = dialAny(ctx, at.addresses)
	}
	if err != nil {
		return err
	}
	defer done()
	defer conn.Close()
	if at.backend == nil && req.URL.Scheme == "https" {
		return tls.Client(conn, &tls.Config{ServerName: req.URL.Hostname()}).HandshakeContext(ctx)
	}
	return nil
}

// keep forgets the servers that no route of a table has.
func (c *authClient) keep(t *table) {
	used := map[authKey]bool{}
	for _, r := range t.signIns {
		used[r.options.guard.auth.key()] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.known, func(key authKey, _ *authState) bool { return !used[key] })
}
