package ingress

import (
	"crypto/tls"
	"net/netip"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/internal/dialled"
)

// certificates are those that clients are shown.
type certificates struct {
	table func() *table

	mu      sync.Mutex
	secrets map[certRef]secretCert
	ours    signed
}

// update takes what the Secrets that the table names hold.
func (c *certificates) update(secrets map[certRef]secretCert) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.secrets = secrets
}

// get is for [tls.Config]: the certificate of the Secret for the name, else one of our own
// CAs, for the name if some rule has it.
func (c *certificates) get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	name, t := hostOf(hello.ServerName), c.table()
	_, parent, _ := strings.Cut(name, ".")
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range []string{name, "*." + parent, ""} {
		if ref, ok := t.certs[host]; ok && t.shows(host, name) {
			if s := c.secrets[ref]; s.cert != nil {
				return s.cert, nil
			}
		}
	}
	switch _, known := t.known(name); {
	case !known || name == "" || t.onlyBarred(name):
		return c.nameless(hello)
	case t.exact[name] != nil:
		return c.ours.get(name, byRule, []string{name}, nil)
	}
	return c.wildcard(t, name)
}

// secret is the certificate of a Secret; nil: it holds none.
func (c *certificates) secret(ref certRef) *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.secrets[ref].cert
}

// anonymous is a certificate of our own CAs for the address that the client connects to.
func (c *certificates) anonymous(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nameless(hello)
}

// wildcard is the certificate for a name that only a rule's wildcard stands for. The caller holds mu.
func (c *certificates) wildcard(t *table, name string) (*tls.Certificate, error) {
	_, parent, _ := strings.Cut(name, ".")
	// A wildcard certificate is for one label, and browsers refuse it right below a public suffix.
	fits := (t.wildcard[parent] != nil || t.below[parent] != nil) && parent != "home.arpa" && strings.Contains(parent, ".")
	if !fits && c.ours.admits(name, byName) && len(validation.IsDNS1123Subdomain(name)) == 0 {
		return c.ours.get(name, byName, []string{name}, nil)
	}
	for parent != "" && t.wildcard[parent] == nil && t.below[parent] == nil {
		_, parent, _ = strings.Cut(parent, ".")
	}
	return c.ours.get("*."+parent, byRule, []string{"*." + parent}, nil)
}

// nameless is for clients without a name, or with one that no rule has. The caller holds mu.
func (c *certificates) nameless(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if ip := dialled.Addr(hello.Conn); ip.IsValid() && c.ours.admits(ip.String(), byAddress) {
		return c.ours.get(ip.String(), byAddress, nil, []netip.Addr{ip})
	}
	return c.ours.get("", byRule, nil, nil)
}
