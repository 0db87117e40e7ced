// Package lanca is the CA that people import into their browsers. Critical name constraints (RFC 5280 4.2.1.10) limit
// it to the LAN's zone and the peers' addresses, so its key is of no use against any other site. It is kept in a
// Secret, which the leader fills and every peer signs with. Package peer runs it for Ingresses and the console.
package lanca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	year = 365 * 24 * time.Hour
	// caLife outlives the devices that import the CA.
	caLife = 30 * year
	// slack is how long a certificate is valid before and after it is made: clocks may be that far off. Together it
	// is less than the 825 days that Apple's systems accept.
	slack = year
	// nothing is the domain of a constraint that permits no name (RFC 6761). An empty list would permit all.
	nothing = "invalid"
)

// Scope is what the CA may sign for.
type Scope struct {
	Zone  string // in lower case, without the final dot; "": no names
	Addrs []netip.Addr
}

// ScopeOf reads a CA's name constraints.
func ScopeOf(ca *x509.Certificate) (s Scope) {
	if len(ca.PermittedDNSDomains) > 0 && ca.PermittedDNSDomains[0] != nothing {
		s.Zone = ca.PermittedDNSDomains[0]
	}
	for _, r := range ca.PermittedIPRanges {
		if addr, ok := netip.AddrFromSlice(r.IP); ok {
			s.Addrs = append(s.Addrs, addr)
		}
	}
	return s
}

// String lists it for people.
func (s Scope) String() string {
	var parts []string
	if s.Zone != "" {
		parts = append(parts, "names in "+s.Zone)
	}
	for _, addr := range s.Addrs {
		parts = append(parts, addr.String())
	}
	return strings.Join(parts, ", ")
}

// covers tells whether a certificate for these, of which there is at least one, is within the scope.
func (s Scope) covers(names []string, addrs []netip.Addr) bool {
	return len(names)+len(addrs) > 0 &&
		!slices.ContainsFunc(names, func(name string) bool { return s.Zone == "" || !strings.HasSuffix("."+name, "."+s.Zone) }) &&
		!slices.ContainsFunc(addrs, func(addr netip.Addr) bool { return !slices.Contains(s.Addrs, addr.Unmap()) })
}

// beyond is the part of the scope that another one lacks.
func (s Scope) beyond(other Scope) (more Scope) {
	if s.Zone != other.Zone {
		more.Zone = s.Zone
	}
	more.Addrs = slices.DeleteFunc(slices.Clone(s.Addrs), func(addr netip.Addr) bool { return slices.Contains(other.Addrs, addr) })
	return more
}

func (s Scope) empty() bool { return s.Zone == "" && len(s.Addrs) == 0 }

// authority is the CA with its key. It is never changed.
type authority struct {
	cert  *x509.Certificate
	key   *ecdsa.PrivateKey
	scope Scope
}

// newAuthority makes a CA. One that follows another has its key and its name, so devices that have imported the
// earlier one go on accepting all that it was for. before may be nil.
func newAuthority(before *authority, scope Scope, now time.Time) (*authority, error) {
	if len(scope.Addrs) == 0 {
		return nil, errors.New("no peer's address is known") // no constraint would permit all
	}
	tmpl := &x509.Certificate{
		NotBefore: time.Unix(0, 0), NotAfter: before.believed(now).Add(caLife),
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		PermittedDNSDomainsCritical: true, PermittedDNSDomains: []string{nothing},
		PermittedEmailAddresses: []string{nothing}, PermittedURIDomains: []string{nothing},
	}
	if scope.Zone != "" {
		tmpl.PermittedDNSDomains = []string{scope.Zone}
	}
	for _, addr := range scope.Addrs {
		tmpl.PermittedIPRanges = append(tmpl.PermittedIPRanges, &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())})
	}
	var key *ecdsa.PrivateKey
	var err error
	if before != nil {
		key, tmpl.RawSubject, tmpl.SubjectKeyId = before.key, before.cert.RawSubject, before.cert.SubjectKeyId
	} else if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	} else { // a device may have those of several clusters
		tmpl.Subject = pkix.Name{Organization: []string{"Rookery"}, CommonName: "Rookery LAN CA " + rand.Text()[:8]}
	}
	cert, err := sign(tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	return &authority{cert, key, ScopeOf(cert)}, nil
}

// believed is now, unless the clock was never set. Then it is when the CA was made or, without one, when this code
// was written. A clock that is merely earlier than the CA counts: the CA may have been made with one that was ahead.
func (a *authority) believed(now time.Time) time.Time {
	written := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	switch {
	case now.After(written.Add(-slack)):
		return now
	case a == nil:
		return written
	}
	return a.cert.NotAfter.Add(-caLife)
}

// issue makes a server's certificate, without a chain. tag goes into its subject. It has no common name, which some
// clients would hold against the constraints.
func (a *authority) issue(names []string, addrs []netip.Addr, tag string, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	now = a.believed(now)
	tmpl := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Rookery"}, SerialNumber: tag}, DNSNames: names,
		NotBefore: now.Add(-slack), NotAfter: now.Add(slack), BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, addr := range addrs {
		tmpl.IPAddresses = append(tmpl.IPAddresses, addr.Unmap().AsSlice())
	}
	leaf, err := sign(tmpl, a.cert, &key.PublicKey, a.key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, nil
}

// sign gives the certificate a random serial number.
func sign(tmpl, parent *x509.Certificate, pub *ecdsa.PublicKey, key *ecdsa.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, tmpl, parent, pub, key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

func (a *authority) certPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}
