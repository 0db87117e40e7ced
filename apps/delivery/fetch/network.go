package fetch

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

const (
	// stall is for how long a server may send nothing. A Git server that packs sends a keepalive every 5 s.
	stall = 45 * time.Second
	// dialTimeout allows for three lost packets and a slow DNS server.
	dialTimeout = 20 * time.Second
)

var errDownloadLimit = fmt.Errorf("the download is larger than %d MiB: keep the manifests in a smaller repository",
	maxBytes>>20)

// dialer makes the connections of one request, and bounds their silence and what they receive together.
type dialer struct {
	stall time.Duration
	left  atomic.Int64 // bytes
}

func newDialer() *dialer {
	d := &dialer{stall: stall}
	d.left.Store(maxBytes)
	return d
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return boundedConn{conn, d}, nil
}

type boundedConn struct {
	net.Conn
	of *dialer
}

func (c boundedConn) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.of.stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if c.of.left.Add(-int64(n)) < 0 {
		return 0, errDownloadLimit
	}
	return n, err
}

// Write also moves the deadline of the read that waits for the answer.
func (c boundedConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.of.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// httpClient trusts the system's CAs and those in ca, and honours HTTPS_PROXY. The caller closes its idle connections.
func (d *dialer) httpClient(ca []byte) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: d.dial}
	if len(ca) > 0 {
		pool, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("read the system's CA certificates: %w", err)
		}
		if !pool.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%s of the Secret has no PEM certificate", delivery.SecretCA)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: pool}
	}
	return &http.Client{Transport: transport}, nil
}

// explainNetwork words a failure of the connection, without the local port: the same fault gives the same message.
func explainNetwork(err error) error {
	var (
		authority x509.UnknownAuthorityError
		invalid   x509.CertificateInvalidError
		plain     tls.RecordHeaderError
		dns       *net.DNSError
		op        *net.OpError
	)
	switch {
	case errors.Is(err, errDownloadLimit):
		return errDownloadLimit
	case errors.As(err, &authority):
		return fmt.Errorf("the server's certificate is signed by an unknown CA: "+
			"give the Source that CA: in the console's form, by --ca-file of `rookery sync`, or in its Secret as %s", delivery.SecretCA)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return errors.New("the server's certificate has expired or is not valid yet: check it, and this machine's clock")
	case errors.As(err, &plain), errors.Is(err, http.ErrSchemeMismatch):
		return errors.New("the server has no TLS at that port: check the port, or use plain HTTP if that is intended")
	case errors.As(err, &dns):
		return fmt.Errorf("cannot look up %s (%s): check the name, DNS and the uplink", dns.Name, dns.Err)
	case errors.As(err, &op) && op.Op == "proxyconnect":
		return fmt.Errorf("cannot connect to the proxy (%w): check HTTPS_PROXY of the daemon", op.Err)
	case errors.As(err, &op) && op.Op == "dial":
		return fmt.Errorf("cannot connect (%w): check the address and the uplink", op.Err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("the server has stopped answering: check it and the uplink")
	case errors.As(err, &op):
		return fmt.Errorf("the connection broke (%w): check the server and the uplink", op.Err)
	}
	return err
}
