package ingress

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
)

// trust is whose certificate a backend has to show, as a BackendTLSPolicy says.
type trust struct {
	*gateway.BackendTLS
	key string // the same for policies that say the same
}

// by is the backend, spoken to as a policy wants it.
func (b *backend) by(policy *gateway.BackendTLS) *backend {
	out := &backend{service: b.service, protocol: protocolHTTPS, sticky: b.sticky, endpoints: b.endpoints, shares: b.shares}
	out.tls = &trust{policy, fmt.Sprintf("%q %q %q %q", policy.Hostname, policy.Authorities, policy.Names, policy.URIs)}
	if policy.Refused {
		out.endpoints, out.shares = nil, nil // so it cannot be reached
	}
	return out
}

func (t *trust) config() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.Hostname}
	if t.Authorities != "" {
		c.RootCAs = x509.NewCertPool()
		c.RootCAs.AppendCertsFromPEM([]byte(t.Authorities)) // which authorities.read has looked at
	}
	if len(t.Names)+len(t.URIs) == 0 {
		return c
	}
	// The names are others than the one that is asked for, so only the chain is checked as always.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return errors.New("the endpoint showed no certificate")
		}
		leaf, between := state.PeerCertificates[0], x509.NewCertPool()
		for _, cert := range state.PeerCertificates[1:] {
			between.AddCert(cert)
		}
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: c.RootCAs, Intermediates: between}); err != nil {
			return err
		}
		if !t.names(leaf) {
			return fmt.Errorf("the endpoint's certificate has none of the subjectAltNames %s", strings.Join(append(slices.Clone(t.Names), t.URIs...), ", "))
		}
		return nil
	}
	return c
}

// names tells whether a certificate has one of the names. A wildcard of the policy stands for any name below.
func (t *trust) names(leaf *x509.Certificate) bool {
	for _, name := range t.Names {
		below, wild := strings.CutPrefix(strings.ToLower(name), "*")
		if !wild && leaf.VerifyHostname(name) == nil || wild && slices.ContainsFunc(leaf.DNSNames, func(has string) bool { return strings.HasSuffix(strings.ToLower(has), below) }) {
			return true
		}
	}
	return slices.ContainsFunc(leaf.URIs, func(has *url.URL) bool { return slices.Contains(t.URIs, has.String()) })
}
