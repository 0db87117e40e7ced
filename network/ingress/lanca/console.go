package lanca

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/dialled"
)

const (
	// Path is where every peer offers the CA's certificate to anybody.
	Path = "/console/lan-ca.crt"
	// shownFor is how long a certificate of the console is shown before another is made.
	shownFor = 30 * 24 * time.Hour
	// delegatedCredentials is an extension of TLS (RFC 9345) that Firefox sends.
	delegatedCredentials = 34
)

// consoles are the console's certificates, by name or address. The scope bounds their number.
type consoles struct {
	mu   sync.Mutex
	kept map[string]shown
}

type shown struct {
	cert *tls.Certificate
	made time.Time // without the monotonic clock, so that it is old once the clock is set
}

// Console returns the certificate for a client of the peer port, or nil if it is to get the peer's own. That one has
// the names of the API, which the LAN's CA may not sign, and a client that dials an address does not say which it
// expects. So the LAN's is for those who ask for console.ZONE or PEER.ZONE, and for browsers outside the cluster.
func (k *Keeper) Console(hello *tls.ClientHelloInfo) *tls.Certificate {
	s := k.state.Load()
	if s.ca == nil || hello.Conn == nil {
		return nil
	}
	var names []string
	var addrs []netip.Addr
	switch name, from := strings.ToLower(hello.ServerName), addrOf(hello.Conn.RemoteAddr()); {
	case name == "console."+s.ca.scope.Zone || name == k.cfg.Peer+"."+s.ca.scope.Zone:
		names = []string{name}
	case name == "" && browser(hello) && !slices.ContainsFunc(k.cfg.Inside, func(p netip.Prefix) bool { return p.Contains(from) }):
		addrs = []netip.Addr{dialled.Addr(hello.Conn)}
	}
	if !s.ca.scope.covers(names, addrs) {
		return nil
	}
	s.console.mu.Lock()
	defer s.console.mu.Unlock()
	key := fmt.Sprint(names, addrs)
	if c, ok := s.console.kept[key]; ok && time.Since(c.made).Abs() < shownFor {
		return c.cert
	}
	cert, err := k.issue(s, names, addrs)
	if err != nil {
		k.cfg.Logger.Warn("the console has no certificate of the LAN's CA", "err", err)
		return nil
	}
	if s.console.kept == nil {
		s.console.kept = map[string]shown{}
	}
	s.console.kept[key] = shown{cert, time.Now().Round(0)}
	return cert
}

// browser tells browsers from the TLS libraries of API clients. Chromium and Safari offer GREASE (RFC 8701).
func browser(hello *tls.ClientHelloInfo) bool {
	grease := func(suite uint16) bool { return suite&0x0f0f == 0x0a0a && suite>>8 == suite&0xff }
	return slices.ContainsFunc(hello.CipherSuites, grease) || slices.Contains(hello.Extensions, delegatedCredentials)
}

func addrOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}

// Offer answers [Path] with the CA's certificate, as phones install it, and leaves other requests to next.
func (k *Keeper) Offer(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch ca := k.state.Load().ca; {
		case r.URL.Path != Path:
			next.ServeHTTP(w, r)
		case ca == nil:
			http.Error(w, "the LAN has no CA yet: an administrator makes it with `rookery lan-ca`", http.StatusNotFound)
		default:
			w.Header().Set("Content-Type", "application/x-x509-ca-cert")
			w.Header().Set("Cache-Control", "no-store")
			_, _ = w.Write(ca.certPEM()) // a client that is gone is no one's problem
		}
	})
}
