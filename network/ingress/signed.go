package ingress

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net/netip"
	"time"
)

const (
	// signedFor is how long a certificate is shown: a third of the shortest life that Config.Issue gives one.
	signedFor = 30 * 24 * time.Hour
	// maxChosen bounds the certificates for names, and those for addresses, that clients have chosen.
	maxChosen = 64
)

// chooser says who chose what a certificate is for.
type chooser int

const (
	byRule    chooser = iota // somebody who may write Ingresses
	byName                   // any client, below a wildcard
	byAddress                // any client, among the machine's addresses
)

// signed are the certificates that our own CAs have made for clients. One is kept by when it was made, not by its
// dates: they may begin in 1970 or end with the CA, and then every handshake would find it old. It is for one goroutine.
type signed struct {
	issue  func(names []string, addrs []netip.Addr) (*tls.Certificate, error)
	issued func(*x509.Certificate) bool // nil: all

	kept map[string]signedCert
}

type signedCert struct {
	cert *tls.Certificate
	by   chooser
	made time.Time // without the monotonic clock, so that it is old once the clock is set
}

func (c signedCert) old() bool { return time.Since(c.made).Abs() > signedFor }

// admits tells whether a client may have a certificate for something that it chose.
func (s *signed) admits(key string, by chooser) bool {
	if _, ok := s.kept[key]; ok {
		return true
	}
	n := 0
	for _, c := range s.kept {
		if c.by == by && !c.old() {
			n++
		}
	}
	return n < maxChosen
}

// get returns the certificate that is kept under key, made if need be.
func (s *signed) get(key string, by chooser, names []string, addrs []netip.Addr) (*tls.Certificate, error) {
	if c, ok := s.kept[key]; ok && !c.old() && (c.cert.Leaf == nil || s.issued == nil || s.issued(c.cert.Leaf)) {
		return c.cert, nil
	}
	cert, err := s.issue(names, addrs)
	if err != nil {
		return nil, err
	}
	if s.kept == nil {
		s.kept = map[string]signedCert{}
	}
	maps.DeleteFunc(s.kept, func(_ string, c signedCert) bool { return c.old() })
	s.kept[key] = signedCert{cert, by, time.Now().Round(0)}
	return cert, nil
}
