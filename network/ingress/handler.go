package ingress

import (
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/network/ingress/relay"
)

// handler proxies the requests of one table after the other.
type handler struct {
	cfg       Config
	table     atomic.Pointer[table]
	to        *transport
	responder relay.Responder
	// challenges are for issuers.
	challenges *challenges
	auth       *authClient
}

func newHandler(cfg Config) *handler {
	h := &handler{cfg: cfg, to: newTransport(cfg.Source), challenges: &challenges{client: cfg.Client}}
	h.auth = newAuthClient(cfg)
	h.table.Store(&table{any: &site{}})
	return h
}

// ServeHTTP implements http.Handler, for the ports that all share.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h.answer(w, r, 0) }

// answer answers a request that came through that door; 0: through none.
func (h *handler) answer(w http.ResponseWriter, r *http.Request, door uint16) {
	began := time.Now()
	rec := &recorder{ResponseWriter: w}
	x := &exchange{client: h.clientOf(r), port: h.cfg.HTTP, sent: r.Header}
	if r.TLS != nil {
		x.port = h.cfg.HTTPS
	}
	defer func() { // also for a response that is aborted
		if x.upgraded { // the response went by the connection, not by rec
			rec.code = http.StatusSwitchingProtocols
		}
		h.note(rec, r, x, time.Since(began))
	}()
	if !h.challenge(rec, r) {
		h.serve(rec, r, x, door)
	}
}

// serve answers a request by the rule that has it.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, x *exchange, door uint16) {
	t := h.table.Load()
	if door != 0 {
		d := t.doors[door]
		if d == nil {
			http.Error(w, "this Gateway is gone", http.StatusNotFound)
			return
		}
		var refusal int
		if t, refusal = d.find(r); refusal != 0 {
			http.Error(w, http.StatusText(refusal), refusal)
			return
		}
		x.port = uint16(d.Port)
	}
	route, tls := t.match(hostOf(r.Host), ask{r.URL.Path, h.byTLS(r), r})
	x.route = route
	switch {
	case route == nil:
		http.Error(w, "no Ingress or Gateway has a rule for this host and path", http.StatusNotFound)
	case route.parts != nil:
		h.divide(w, r, x)
	case (tls && route.options.redirect || route.options.force) && !h.byTLS(r) && h.cfg.HTTPS != 0:
		http.Redirect(w, r, "https://"+h.tlsHost(r.Host)+tidyTarget(r.URL), http.StatusPermanentRedirect)
	case route.options.guard.answer(w, r, x.client, t.passwords):
	case route.options.extras:
		h.withExtras(w, r, x, t)
	default:
		x.backend = route.backend
		h.proxy(w, r, x)
	}
}

// divide answers a request that a Gateway's route has.
func (h *handler) divide(w http.ResponseWriter, r *http.Request, x *exchange) {
	if x.route.filters.answer(w, r, x.route, h.byTLS(r)) {
		return
	}
	to := x.route.parts.next()
	if to == nil || to.backend == nil {
		http.Error(w, "this rule has no backend that may be used; the route's status says why", http.StatusInternalServerError)
		return
	}
	for _, m := range x.route.parts.mirrors {
		m.copy(h, r, x)
	}
	x.backend, x.filters = to.backend, []filters{x.route.filters, to.filters}
	h.proxy(w, r, x)
}

// byTLS tells whether the client has come by TLS, to this peer or to a trusted proxy in front of it.
func (h *handler) byTLS(r *http.Request) bool {
	return r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") && h.trusts(addressOf(r.RemoteAddr))
}

// tlsHost is where a host is reached by TLS.
func (h *handler) tlsHost(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
	}
	if h.cfg.HTTPS == 443 {
		return host
	}
	return host + ":" + strconv.Itoa(int(h.cfg.HTTPS))
}

// clientOf is the client's address, for the log and for affinity: behind trusted proxies it
// is the last that they have seen and that is not one of them. What the client itself has
// written before that is never looked at.
func (h *handler) clientOf(r *http.Request) string {
	client := addressOf(r.RemoteAddr)
	for seen := strings.Join(r.Header.Values("X-Forwarded-For"), ","); seen != "" && h.trusts(client); {
		last := strings.LastIndexByte(seen, ',')
		ip, err := netip.ParseAddr(strings.TrimSpace(seen[last+1:]))
		if err != nil {
			break
		}
		client, seen = ip.Unmap().WithZone("").String(), seen[:max(last, 0)]
	}
	return client
}

func (h *handler) trusts(client string) bool {
	if len(h.cfg.TrustedProxies) == 0 {
		return false
	}
	ip, err := netip.ParseAddr(client)
	return err == nil && slices.ContainsFunc(h.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// note counts and logs a request that is over.
func (h *handler) note(rec *recorder, r *http.Request, x *exchange, took time.Duration) {
	name, service := "", ""
	if x.route != nil {
		name = x.route.ingress
	}
	if x.backend != nil {
		service = x.backend.service
		if s := x.backend.shares; s != nil && s.told != nil && x.tries > 0 {
			s.told(x.group, rec.status() >= http.StatusInternalServerError)
		}
	}
	h.cfg.Metrics.count(name, rec.status(), took, x.tries)
	if h.cfg.Access == nil {
		return
	}
	h.cfg.Access.LogAttrs(r.Context(), slog.LevelInfo, "request",
		slog.String("client", x.client), slog.String("method", r.Method), slog.String("host", r.Host), slog.String("uri", r.URL.RequestURI()),
		slog.String("protocol", r.Proto), slog.Bool("tls", r.TLS != nil), slog.Int("status", rec.status()), slog.Int64("bytes", rec.bytes),
		slog.Float64("seconds", took.Seconds()), slog.String("ingress", name), slog.String("service", service),
		slog.String("endpoint", x.endpoint), slog.Int("tries", x.tries), slog.String("userAgent", r.UserAgent()), slog.String("referer", r.Referer()))
}

// recorder keeps what was answered.
type recorder struct {
	http.ResponseWriter
	code  int
	bytes int64
}

func (r *recorder) status() int {
	if r.code == 0 {
		return http.StatusOK
	}
	return r.code
}

func (r *recorder) WriteHeader(code int) {
	if r.code == 0 && code >= 200 {
		r.code = code
	}
	r.ResponseWriter.WriteHeader(code)
}

func (r *recorder) Write(p []byte) (int, error) {
	n, err := r.ResponseWriter.Write(p)
	r.bytes += int64(n)
	return n, err
}

func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func addressOf(remote string) string {
	if ip, port, _ := strings.Cut(remote, ":"); ip != "" && ip[0] != '[' && !strings.Contains(port, ":") {
		return ip // IPv4 has one spelling
	}
	ap, err := netip.ParseAddrPort(remote)
	if err != nil {
		return remote
	}
	return ap.Addr().Unmap().WithZone("").String()
}

// hostOf is a request's host in lower case, without port and dot at the end.
func hostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}
