package lanca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/cluster/identity"
)

var h1, h2 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::2")

type site struct {
	*Keeper
	t       *testing.T
	id      *identity.Identity
	secrets corev1client.SecretInterface
}

func newSite(t *testing.T) *site {
	id, err := identity.Create(t.TempDir(), identity.Options{Name: "h1"})
	must(t, err)
	k := New(Config{Cluster: id, Peer: "h1", Inside: id.Settings().Networks(), Logger: slog.New(slog.DiscardHandler)})
	return &site{k, t, id, fake.NewSimpleClientset().CoreV1().Secrets("kube-system")}
}

// fetch asks for the CA as an administrator, while a leader wants this scope.
func (s *site) fetch(scope Scope) []byte {
	asked, cancel := context.WithCancel(s.t.Context())
	cancel()
	_, _ = Fetch(asked, s.secrets) // makes the Secret, and does not wait
	s.tend(scope)
	ca, err := Fetch(s.t.Context(), s.secrets)
	must(s.t, err)
	must(s.t, s.Load(s.t.Context(), s.secrets))
	return ca
}

func (s *site) tend(scope Scope) {
	must(s.t, s.Tend(s.t.Context(), s.secrets, scope))
	must(s.t, s.Load(s.t.Context(), s.secrets))
}

func split(host string) ([]string, []netip.Addr) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return nil, []netip.Addr{addr}
	}
	return []string{host}, nil
}

func (s *site) show(host string) *tls.Certificate {
	cert, err := s.Issue(split(host))
	must(s.t, err)
	return cert
}

// accepted tells whether a client that trusts root accepts a server. Go and OpenSSL have to agree.
func accepted(t *testing.T, root []byte, cert *tls.Certificate, host string) bool {
	t.Helper()
	o := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	o.Roots.AppendCertsFromPEM(root)
	var chain []byte
	for _, der := range cert.Certificate {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	o.Intermediates.AppendCertsFromPEM(chain)
	_, err := cert.Leaf.Verify(o)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "root"), root, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "chain"), chain, 0o600))
	openssl := exec.Command("openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", "root", "-untrusted", "chain", "chain")
	openssl.Dir = dir
	if out, theirs := openssl.CombinedOutput(); (theirs == nil) != (err == nil) {
		t.Errorf("%s: Go says %v, OpenSSL %v %s", host, err, theirs, out)
	}
	return err == nil
}

func TestWhoIsTrusted(t *testing.T) {
	s := newSite(t)
	before := s.show("shop.home.arpa")
	s.tend(Scope{"home.arpa", []netip.Addr{h1}})
	if s.Status().Scope != nil || !s.Issued(before.Leaf) {
		t.Fatal("there is a CA that nobody has asked for")
	}
	root := s.fetch(Scope{"home.arpa", []netip.Addr{h1}})
	if s.Issued(before.Leaf) {
		t.Error("a certificate of the cluster's CA stays")
	}
	ca := s.state.Load().ca
	for host, within := range map[string]bool{
		"shop.home.arpa": true, "home.arpa": true, "192.0.2.1": true,
		"bank.example": false, "myhome.arpa": false, "192.0.2.2": false, "2001:db8::2": false,
	} {
		cert := s.show(host)
		if accepted(t, root, cert, host) != within || !accepted(t, s.id.CAPEM(), cert, host) || !s.Issued(cert.Leaf) {
			t.Errorf("%s: want it accepted by the cluster's CA, and by the LAN's: %v", host, within)
		}
		if within && cert.Leaf.NotAfter.Sub(cert.Leaf.NotBefore) > 825*24*time.Hour {
			t.Errorf("%s: Apple's systems refuse a certificate of that length", host)
		}
		names, addrs := split(host) // signed whatever the scope says
		cert, err := s.issue(s.state.Load(), names, addrs)
		if must(t, err); accepted(t, root, cert, host) != within || accepted(t, s.id.CAPEM(), cert, host) != within {
			t.Errorf("%s: the constraints do not hold", host)
		}
	}
	if !ca.cert.PermittedDNSDomainsCritical || !ca.cert.MaxPathLenZero {
		t.Errorf("the CA is not limited for all clients: %+v", ca.cert)
	}
}

// The key of the LAN's CA makes no peer and no administrator, whatever its zone is.
func TestNoRightsInTheCluster(t *testing.T) {
	s := newSite(t)
	s.fetch(Scope{"rookery", []netip.Addr{h1}})
	ca := s.state.Load().ca
	above, err := s.id.CrossSign(ca.cert, time.Now().Add(time.Hour))
	must(t, err)
	cross, err := x509.ParseCertificate(above[0])
	must(t, err)
	peer := func(names ...string) *tls.ConnectionState {
		leaf, err := sign(&x509.Certificate{
			Subject: pkix.Name{CommonName: "system:node:h1", Organization: []string{"system:nodes"}}, DNSNames: names, NotAfter: ca.cert.NotAfter,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		}, ca.cert, &ca.key.PublicKey, ca.key)
		must(t, err)
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf, cross}}
	}
	if _, _, err := s.id.VerifyPeer(peer()); err == nil {
		t.Error("it signs clients")
	}
	if _, err := s.id.VerifyServer(peer(identity.PeerDNSName("h1")), "h1"); err == nil {
		t.Error("it signs peers")
	}
}

func TestScopeFollows(t *testing.T) {
	s := newSite(t)
	first := s.fetch(Scope{Addrs: []netip.Addr{h1}})
	if cert, err := s.issue(s.state.Load(), []string{"bank.example"}, nil); err != nil || accepted(t, first, cert, "bank.example") {
		t.Errorf("a CA without a zone signs for names: %v", err)
	}
	s.tend(Scope{"home.arpa", []netip.Addr{h1, h2}})
	if !s.Status().Grown || !accepted(t, first, s.show("192.0.2.1"), "192.0.2.1") || accepted(t, first, s.show(h2.String()), h2.String()) {
		t.Error("after a peer has joined, the first certificate is not good for just what it was for")
	}
	second := s.fetch(Scope{"", []netip.Addr{h2, h1}}) // a leader without a zone
	if s.Status().Grown || !accepted(t, second, s.show(h2.String()), h2.String()) || !accepted(t, second, s.show("a.home.arpa"), "a.home.arpa") {
		t.Errorf("the second certificate: %+v", s.Status())
	}
	if s.tend(Scope{"home.arpa", []netip.Addr{h2}}); s.Status().Grown || s.Status().Scope.String() != "names in home.arpa, 2001:db8::2" {
		t.Errorf("after a peer has left: %+v", s.Status())
	}
	if s.tend(Scope{"lan", []netip.Addr{h2}}); !s.Status().Grown || s.Status().Scope.Zone != "lan" {
		t.Errorf("with another zone: %+v", s.Status())
	}
	old := s.show(h2.String())
	must(t, Discard(t.Context(), s.secrets))
	if s.fetch(Scope{"lan", []netip.Addr{h2}}); s.Issued(old.Leaf) || accepted(t, second, s.show(h2.String()), h2.String()) {
		t.Error("a discarded key goes on")
	}
}

func TestDamagedSecretIsLeft(t *testing.T) {
	s := newSite(t)
	s.fetch(Scope{"home.arpa", []netip.Addr{h1}})
	secret, err := s.secrets.Get(t.Context(), Secret, metav1.GetOptions{})
	must(t, err)
	delete(secret.Data, keyKey)
	_, err = s.secrets.Update(t.Context(), secret, metav1.UpdateOptions{})
	must(t, err)
	s.tend(Scope{"home.arpa", []netip.Addr{h1}})
	if _, err := Fetch(t.Context(), s.secrets); err == nil || s.Status().Err == nil || !accepted(t, s.id.CAPEM(), s.show("a.home.arpa"), "a.home.arpa") {
		t.Errorf("%v, %+v", err, s.Status())
	}
}

func TestWrongClocks(t *testing.T) {
	now := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	unset, ahead := time.Unix(60, 0), now.Add(20*year)
	for _, c := range [][2]time.Time{{unset, now}, {now, unset}, {unset, unset}, {ahead, now}, {now, now.Add(year / 2)}, {now, now.Add(-year / 2)}} {
		ca, err := newAuthority(nil, Scope{Addrs: []netip.Addr{h1}}, c[0])
		must(t, err)
		cert, err := ca.issue(nil, []netip.Addr{h1}, "", c[1])
		must(t, err)
		roots := x509.NewCertPool()
		roots.AddCert(ca.cert)
		if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now}); err != nil {
			t.Errorf("a CA of %v that signs at %v: %v", c[0], c[1], err)
		}
	}
}

type conn struct {
	net.Conn
	from, to string
}

func (c conn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.from)} }
func (c conn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP(c.to)} }

func TestConsole(t *testing.T) {
	s := newSite(t)
	s.fetch(Scope{"home.arpa", []netip.Addr{h1}})
	lan, chromium := conn{from: "192.0.2.100", to: "192.0.2.1"}, []uint16{0x3a3a, tls.TLS_AES_128_GCM_SHA256}
	for name, c := range map[string]struct {
		hello tls.ClientHelloInfo
		want  string
	}{
		"Chromium":             {tls.ClientHelloInfo{Conn: lan, CipherSuites: chromium}, "192.0.2.1"},
		"Firefox":              {tls.ClientHelloInfo{Conn: lan, Extensions: []uint16{34}}, "192.0.2.1"},
		"the console's name":   {tls.ClientHelloInfo{Conn: lan, ServerName: "Console.home.arpa"}, "console.home.arpa"},
		"the peer's name":      {tls.ClientHelloInfo{Conn: lan, ServerName: "h1.home.arpa"}, "h1.home.arpa"},
		"kubectl":              {tls.ClientHelloInfo{Conn: lan, CipherSuites: chromium[1:]}, ""},
		"another name":         {tls.ClientHelloInfo{Conn: lan, CipherSuites: chromium, ServerName: "any.home.arpa"}, ""},
		"a browser in a pod":   {tls.ClientHelloInfo{Conn: conn{from: "10.42.0.5", to: "192.0.2.1"}, CipherSuites: chromium}, ""},
		"a browser on a peer":  {tls.ClientHelloInfo{Conn: conn{from: "127.0.0.1", to: "127.0.0.1"}, CipherSuites: chromium}, ""},
		"by the cluster's own": {tls.ClientHelloInfo{Conn: lan, CipherSuites: chromium, ServerName: "h1"}, ""},
	} {
		cert := s.Console(&c.hello)
		if (cert == nil) != (c.want == "") || cert != nil && cert.Leaf.VerifyHostname(c.want) != nil {
			t.Errorf("%s: want a certificate for %q", name, c.want)
		}
		if s.Console(&c.hello) != cert {
			t.Errorf("%s: each handshake signs", name)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
