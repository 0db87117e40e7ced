// Package remote is HTTP between peers: how another peer is reached by its name, and who is on the other side of a
// connection. A witness passes no check here: whoever steals one must not get at Secrets with its certificate.
package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// Port is the TLS peer port. [cluster.Port] is one.
type Port interface {
	TLSConfig(name string) *tls.Config
	DialPlain(ctx context.Context, name string) (net.Conn, error)
	VerifyPeer(cs *tls.ConnectionState) (name string, err error)
}

// Records are the peers of the cluster. [cluster.Registry] has them.
type Records interface {
	Peer(name string) (cluster.Peer, error)
	Allowed(name, fingerprint string) bool
}

// Peers reaches and checks other peers. All fields are required; its methods may be called concurrently.
type Peers struct {
	Port    Port
	Records Records
	// Resolve returns the addresses of a peer's port, the best first.
	Resolve func(name string) []string
}

// Endpoint returns the base of a peer's URLs, and a transport that leads there.
func (p *Peers) Endpoint(_ context.Context, name string) (*url.URL, http.RoundTripper, error) {
	at := p.Resolve(name)
	if len(at) == 0 {
		return nil, nil, fmt.Errorf("no address of peer %s is known", name)
	}
	return &url.URL{Scheme: "https", Host: at[0]}, p.Transport(name), nil
}

// Transport returns a new transport that dials a peer by its name, whatever a request's URL says. Upgraded connections
// (exec, port-forward) are dialled by hand, so it has a plain dialler and a TLS configuration instead of a dialler
// that does both.
func (p *Peers) Transport(name string) *http.Transport {
	config := p.Port.TLSConfig(name).Clone()
	config.NextProtos = []string{"http/1.1"}
	return &http.Transport{
		TLSClientConfig:   config,
		DisableKeepAlives: true, // each request is a stream of its own; nothing is left to close
		// A request with "Expect: 100-continue" waits so long for a refusal before it sends its body.
		ExpectContinueTimeout: 30 * time.Second,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return p.Port.DialPlain(ctx, name)
		},
	}
}

// Do sends a request to a peer. It sets the host of its URL.
func (p *Peers) Do(name string, req *http.Request) (*http.Response, error) {
	base, transport, err := p.Endpoint(req.Context(), name)
	if err != nil {
		return nil, err
	}
	req.URL.Host = base.Host
	return transport.RoundTrip(req)
}

// Admin returns a client of a peer's /rookery/v1/.
func (p *Peers) Admin(name string) (*adminapi.Client, error) {
	base, transport, err := p.Endpoint(context.Background(), name)
	if err != nil {
		return nil, err
	}
	return &adminapi.Client{Base: base.String(), HTTP: &http.Client{Transport: transport}}, nil
}

// Answers are those that a peer's Ingresses gave while versions are tried.
func (p *Peers) Answers(ctx context.Context, name string) (map[string]rollout.Answers, error) {
	client, err := p.Admin(name)
	if err != nil {
		return nil, err
	}
	return client.Answers(ctx)
}

// Verify returns the peer on the other side of a connection. A witness is an error.
func (p *Peers) Verify(cs *tls.ConnectionState) (name string, err error) {
	name, err = p.Port.VerifyPeer(cs)
	if err == nil && p.Witness(name) {
		return "", fmt.Errorf("%s is a witness: it only votes", name)
	}
	return name, err
}

// Witness tells whether a peer is recorded as a witness.
func (p *Peers) Witness(name string) bool {
	record, err := p.Records.Peer(name)
	return err == nil && record.Witness
}

// Revoked tells whether a certificate is of a peer that was taken out of the cluster, or of one that only votes.
func (p *Peers) Revoked(cert *x509.Certificate) bool {
	name, _ := strings.CutPrefix(cert.Subject.CommonName, identity.PeerUserPrefix)
	return !p.Records.Allowed(name, identity.Fingerprint(cert)) || p.Witness(name)
}
