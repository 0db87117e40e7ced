package identity

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/dialled"
)

// maxAddresses bounds the addresses of a certificate. A machine has few; beyond
// this the oldest ones are dropped.
const maxAddresses = 32

// setCert must be called with mu held, or before the identity is shared.
func (id *Identity) setCert(c *x509.Certificate) {
	id.cert = &tls.Certificate{Certificate: append([][]byte{c.Raw}, id.cas.Load().above()...), PrivateKey: id.peerKey, Leaf: c}
	id.addrs = nil
	for _, ip := range c.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			id.addrs = append(id.addrs, a.Unmap())
		}
	}
}

// Certificate is the peer's current certificate with its chain; it must not be changed.
func (id *Identity) Certificate() *tls.Certificate {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.cert
}

// JoinedAt is the address that this machine had when it became a peer; zero if that is not known.
func (id *Identity) JoinedAt() netip.Addr {
	own := id.settings.Networks()
	for _, ip := range slices.Backward(id.Certificate().Leaf.IPAddresses) {
		a, _ := netip.AddrFromSlice(ip)
		if a = a.Unmap(); !a.IsLoopback() && !slices.ContainsFunc(own, func(n netip.Prefix) bool { return n.Contains(a) }) {
			return a
		}
	}
	return netip.Addr{}
}

// Cover sees to it that the certificate holds addr and has not run out, issuing it again in memory
// with the same key if need be, and returns it. Nothing is written: after a
// restart the address is learnt again. A witness keeps its certificate: peers know each other by name.
func (id *Identity) Cover(addr netip.Addr) (*tls.Certificate, error) {
	addr = addr.Unmap().WithZone("")
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.witness {
		return id.cert, nil
	}
	has := !addr.IsValid() || addr.IsUnspecified() || slices.Contains(id.addrs, addr)
	if has && id.ca().signed(id.cert.Leaf) && !id.ca().due(id.cert.Leaf, peerLife) {
		return id.cert, nil
	}
	addrs := slices.Clone(id.addrs)
	if !has {
		addrs = append(addrs, addr)
	}
	if over := len(addrs) - maxAddresses; over > 0 {
		addrs = addrs[over:] // loopback and the Service address are put back by signPeer
	}
	if err := id.issue(addrs); err != nil {
		return nil, err
	}
	return id.cert, nil
}

// issue makes the peer's certificate anew. The caller holds mu.
func (id *Identity) issue(addrs []netip.Addr) error {
	der, err := id.ca().signPeer(id.name, id.peerKey.Public(), id.settings, addrs)
	if err != nil {
		return err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return fmt.Errorf("read back certificate: %w", err)
	}
	id.setCert(c)
	return nil
}

// GetCertificate is for a server's [tls.Config]: the certificate covers the
// address that the client dialled, whatever address the machine has by now.
func (id *Identity) GetCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if hello.Conn != nil {
		if a := dialled.Addr(hello.Conn); !(a.IsLoopback() && id.full()) {
			return id.Cover(a)
		}
	}
	return id.Cover(netip.Addr{})
}

// full tells whether another address would push one out of the certificate. None of loopback may: any user of the
// machine can dial millions of them, and the CA would sign for each.
func (id *Identity) full() bool {
	id.mu.Lock()
	defer id.mu.Unlock()
	return len(id.addrs) >= maxAddresses
}

// GetClientCertificate is for a client's [tls.Config].
func (id *Identity) GetClientCertificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return id.Certificate(), nil
}
