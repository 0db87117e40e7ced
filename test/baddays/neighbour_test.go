package baddays

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// neighbour is the lab's machine that is no peer, and speaks to one.
type neighbour struct {
	to   string // address
	cert tls.Certificate
}

func neighbourOf(t *testing.T, host string) neighbour {
	h, err := shared.Host(host)
	must(t, err)
	return neighbour{to: h.IP}
}

func (n neighbour) with(cert tls.Certificate) neighbour { return neighbour{n.to, cert} }

// dial connects by "tcp", by "udp", or by TLS for any other protocol. The connection lasts five seconds.
func (n neighbour) dial(ctx context.Context, protocol, port string) (net.Conn, error) {
	network := "tcp"
	if protocol == "udp" {
		network = protocol
	}
	conn, err := shared.DialFrom(ctx, lab.Client, network, net.JoinHostPort(n.to, port))
	if err != nil {
		return nil, err
	}
	if protocol != network {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &n.cert, nil }})
	}
	return conn, conn.SetDeadline(time.Now().Add(5 * time.Second))
}

// get returns the status of an answer.
func (n neighbour) get(t *testing.T, port, path string) int {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return n.dial(ctx, "http/1.1", port) }}}
	resp, err := client.Get("https://" + n.to + path)
	must(t, err)
	resp.Body.Close()
	return resp.StatusCode
}

// hasNoAccess tries every door.
func (n neighbour) hasNoAccess(t *testing.T, who string) {
	t.Helper()
	for _, door := range []string{"6443/api/v1/secrets", "6443/api/v1/nodes/h3", "6443/rookery/v1/status", "6443/rookery/v1/backup", "6443/rookery/v1/keys",
		"6443/rookery/v1/authorities", "6443/rookery/v1/lease", "6443/rookery/v1/exchange/", "6443/agent/pods", "6443/exec/a/b/c", "10250/pods"} {
		port, path, _ := strings.Cut(door, "/")
		if code := n.get(t, port, "/"+path); code != http.StatusUnauthorized && code != http.StatusForbidden {
			t.Errorf("%s gets %d at %s", who, code, door)
		}
	}
	for _, protocol := range []string{"rookery-raft", "rookery-store", "rookery-link"} {
		conn, err := n.dial(t.Context(), protocol, "6443")
		must(t, err)
		if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s is let in to %s", who, protocol)
		}
		conn.Close()
	}
}

// sends is a flood of connections that say something, and stay for as long as they may.
func (n neighbour) sends(atOnce int, protocol, port, text string) flood {
	data := []byte(text)
	return flood{atOnce, func(ctx context.Context) {
		defer time.Sleep(time.Duration(atOnce) * 10 * time.Millisecond) // it shares its processors with the peers
		conn, err := n.dial(ctx, protocol, port)
		if err != nil {
			return
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err := conn.Write(data); err == nil && protocol != "udp" {
			_, _ = io.Copy(io.Discard, conn) // however it ends
		}
	}}
}

func noise(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return string(b)
}

func identityOf(t *testing.T, host string) *identity.Identity {
	id, err := identity.Load(file(host, "rookery"))
	must(t, err)
	return id
}

// administrator is a certificate of one that ends then.
func administrator(t *testing.T, id *identity.Identity, until time.Time) tls.Certificate {
	certPEM, keyPEM, err := id.IssueClient("admin", []string{"system:masters"}, 0)
	must(t, err)
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	must(t, err)
	cert.Leaf.NotAfter = until
	cert.Certificate[0], err = x509.CreateCertificate(rand.Reader, cert.Leaf, id.CA(), cert.Leaf.PublicKey, id.CAKey())
	must(t, err)
	return cert
}

func TestNeighbourHasNoAccess(t *testing.T) {
	shared.Begin(t)
	n, ours, tomorrow := neighbourOf(t, "h1"), identityOf(t, "h2"), time.Now().Add(24*time.Hour)
	if code := n.with(administrator(t, ours, tomorrow)).get(t, "6443", "/api/v1/secrets"); code != http.StatusOK {
		t.Fatalf("a real administrator gets %d", code)
	}
	theirs, err := identity.Create(t.TempDir(), identity.Options{Name: "h3"})
	must(t, err)
	n.hasNoAccess(t, "who shows nothing")
	n.with(*theirs.Certificate()).hasNoAccess(t, "a peer of another CA")
	n.with(administrator(t, theirs, tomorrow)).hasNoAccess(t, "an administrator of another CA")
	n.with(administrator(t, ours, time.Now().Add(-time.Hour))).hasNoAccess(t, "an expired administrator")

	token := strings.TrimSpace(shared.Sh(t, "h1", "rookery token create --quiet"))
	join := func(name string) string {
		return shared.Refused(t, lab.Client, "rookery", "up", "--witness", "--name", name, "--data-dir", t.TempDir(), "--join", n.to, "--token", token)
	}
	has(t, join("h2"), "is already the peer")
	shared.Sh(t, "h1", "rookery token revoke "+strings.Split(token, ".")[1])
	has(t, join("guest"), "token")
}

func TestNeighbourSendsGarbage(t *testing.T) {
	shared.Begin(t)
	healthy(t)
	leader := shared.Leader(t)
	n := neighbourOf(t, leader)
	post := func(path string, length int, body string) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nConnection: close\r\nAuthorization: Bearer a.b.c\r\nContent-Length: %d\r\n\r\n%s", path, length, body)
	}
	endless := "GET / HTTP/1.1\r\nA: " + strings.Repeat("a", 1<<20-100)
	grown := endure(t, leader,
		n.sends(1, "udp", "7946", "\x00\x81\xa5SeqNo\x01"), // a ping in clear text
		n.sends(1, "udp", "7946", "\x01"+noise(60_000)),
		n.sends(1, "udp", "7946", "rookery call 1 "+noise(100)),
		n.sends(1, "udp", "7820", "\x01\x00\x00\x00"+noise(144)),
		n.sends(1, "tcp", "7946", "\x06\x81\xa5Nodes\xce\x7f\xff\xff\xff"), // two thousand million members
		n.sends(30, "tcp", "7946", "\x0a\x01\x40\x00\x00"+noise(19<<20)),   // most of an encrypted state of 20 MiB
		n.sends(1, "tcp", "6443", "\x00\x81\xa4Term\xcf"+noise(8)),         // Raft in clear text
		n.sends(1, "rookery-raft", "6443", noise(1000)),
		n.sends(1, "h2", "6443", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"+noise(1000)),
		n.sends(200, "http/1.1", "6443", endless),
		n.sends(50, "http/1.1", "10250", endless),
		n.sends(300, "http/1.1", "6443", post("/rookery/v1/join", 1<<30, `{"name":"`)),
		n.sends(1, "http/1.1", "6443", post("/api/v1/namespaces", 4<<20, noise(4<<20))),
	)
	// Under load the heap may triple, up to the limit of 200 MB, of which a daemon at rest has 50.
	if grown > 150 {
		t.Errorf("the daemon has grown by %d MB", grown)
	}
}

// What a thief finds on a machine's disk opens nothing after the three commands of the page.
func TestStolenMachine(t *testing.T) {
	labtest.Soak(t) // it takes two minutes
	shared.Begin(t)
	healthy(t)
	n, stolen := neighbourOf(t, "h1"), identityOf(t, "h3")
	forged := n.with(administrator(t, stolen, time.Now().Add(time.Hour)))
	each(t, shared.Crash, "h3")
	remove(t, "h1", "h3")
	n.with(*stolen.Certificate()).hasNoAccess(t, "a peer that was removed")
	shared.Sh(t, "h1", "rookery rotate ca --yes")
	shared.NewClients()
	shared.Sh(t, "h1", "rookery rotate secrets")
	forged.hasNoAccess(t, "who has the key of the CA before")
	each(t, start, "h3")
	ended(t, "h3")
	joinAnew(t, "h1", "h3")
}
