package ingress

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// forwarding are the names of the headers that say how a request came.
func forwarding() [5]string {
	return [...]string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Real-Ip"}
}

// isForwarding tells whether a client must not speak under this name, in a trailer either.
func isForwarding(name string) bool {
	names := forwarding()
	return name == "Forwarded" || slices.Contains(names[:], name)
}

// tellForwarding sets the headers that say how the client came: to this peer, or to the first trusted proxy in front of it.
// What a trusted proxy says is passed on; what anybody else says is replaced.
func (h *handler) tellForwarding(out http.Header, r *http.Request, x *exchange) {
	proto := "http"
	if r.TLS != nil {
		proto = "https"
	}
	values := []string{x.client, r.Host, proto, strconv.Itoa(int(x.port)), x.client} // one allocation for all
	for i, name := range forwarding() {
		out[name] = values[i : i+1 : i+1]
	}
	if len(h.cfg.TrustedProxies) == 0 || !h.trusts(addressOf(r.RemoteAddr)) {
		delete(out, "Forwarded")
		return
	}
	proxied := false
	for _, name := range forwarding() {
		if said := r.Header[name]; len(said) > 0 && said[0] != "" {
			out[name], proxied = slices.Clip(said), true
		}
	}
	hops := append(slices.Clip(r.Header["X-Forwarded-For"]), addressOf(r.RemoteAddr))
	out.Set("X-Forwarded-For", strings.Join(hops, ", "))
	if proxied && r.Header.Get("X-Forwarded-Port") == "" {
		out.Set("X-Forwarded-Port", portOf(out.Get("X-Forwarded-Host"), out.Get("X-Forwarded-Proto")))
	}
}

// portOf is the port that a client has come to for a host, by a protocol. Of lists the first entry counts: the outermost proxy's.
func portOf(host, proto string) string {
	host, _, _ = strings.Cut(host, ",")
	proto, _, _ = strings.Cut(strings.ToLower(proto), ",")
	_, port, _ := net.SplitHostPort(strings.TrimSpace(host)) // "": it names none
	if proto = strings.TrimSpace(proto); proto == "https" || proto == "wss" {
		return cmp.Or(port, "443")
	}
	return cmp.Or(port, "80")
}
