package ingress

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"strings"

	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// door is a port of this peer that leads to one port of one Gateway with an address of its own. A request is one listener's
// alone: that with the most specific host name.
type door struct {
	*gateway.Door
	listeners map[string]*table // by host name
	clients   *x509.CertPool    // who signs their certificates; nil: they need none
}

func newDoor(d *gateway.Door) *door {
	out := &door{Door: d, listeners: map[string]*table{}}
	if d.Clients != nil {
		out.clients = x509.NewCertPool()
		out.clients.AppendCertsFromPEM([]byte(d.Clients.Authorities)) // which has been looked at
	}
	for host, l := range d.Listeners {
		t := newTable()
		if t.raw = l.Raw; l.Certificate != (gateway.Secret{}) {
			t.certs[""] = certRef{l.Certificate.Namespace, l.Certificate.Name}
		}
		out.listeners[host] = t
	}
	return out
}

// listener is that for a host in lower case; nil: there is none, or no such door any more.
func (d *door) listener(host string) *table {
	if d == nil {
		return nil
	}
	if t := d.listeners[host]; t != nil {
		return t
	}
	for _, parent, ok := strings.Cut(host, "."); ok; _, parent, ok = strings.Cut(parent, ".") {
		if t := d.listeners["*."+parent]; t != nil {
			return t
		}
	}
	return d.listeners[""]
}

// settings are those for TLS of a connection that ends here.
func (d *door) settings(certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) *tls.Config {
	out := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: certificate}
	if d == nil || d.clients == nil {
		return out
	}
	out.ClientAuth, out.ClientCAs = tls.RequireAndVerifyClientCert, d.clients
	if d.Clients.Insecure {
		out.ClientAuth = tls.RequestClientCert
	}
	out.SessionTicketsDisabled = true // else a client is let in whose authority is trusted no more
	return out
}

// raw tells whether no listener has HTTP.
func (d *door) raw() bool {
	for _, l := range d.listeners {
		if !l.raw {
			return false
		}
	}
	return true
}

// find returns the rules for a request, or the status that it is answered with.
func (d *door) find(r *http.Request) (rules *table, refusal int) {
	rules = d.listener(hostOf(r.Host))
	switch {
	case rules == nil:
		return nil, http.StatusNotFound
	case r.TLS != nil && d.listener(hostOf(r.TLS.ServerName)) != rules:
		return nil, http.StatusMisdirectedRequest // RFC 9110, 15.5.20: the client has to connect anew
	}
	return rules, 0
}

// doorway serves the requests that come through one door; 0: through the ports that all share.
type doorway struct {
	*handler
	port uint16
}

// ServeHTTP implements http.Handler.
func (d doorway) ServeHTTP(w http.ResponseWriter, r *http.Request) { d.answer(w, r, d.port) }

// at is for [tls.Config], as get is: the certificates of the listeners behind a door.
func (c *certificates) at(port uint16) func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if d := c.table().doors[port]; d != nil {
			if l := d.listener(hostOf(hello.ServerName)); l != nil {
				if cert := c.secret(l.certs[""]); cert != nil {
					return cert, nil
				}
			}
		}
		return c.anonymous(hello)
	}
}
