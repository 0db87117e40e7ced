package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// step bounds each step of a connection, so that there is time to try another peer.
const step = 3 * time.Second

// dialer asks the job's first peer for each session, and the next when that fails.
type dialer struct{ peers atomic.Pointer[peers] }

type peers struct {
	job       mountwire.Job
	transport *http.Transport
	failures  atomic.Uint32
}

// set applies to the sessions that follow. It may be called during a dial.
func (d *dialer) set(job mountwire.Job) error {
	if len(job.Servers) == 0 {
		return errors.New("the address of a peer is missing")
	}
	config := &tls.Config{ServerName: job.ServerName, InsecureSkipVerify: job.Insecure, NextProtos: []string{"http/1.1"}}
	if len(job.CA) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(job.CA)
	}
	if len(job.Cert) > 0 {
		pair, err := tls.X509KeyPair(job.Cert, job.Key)
		if err != nil {
			return fmt.Errorf("read the kubeconfig's certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	d.peers.Store(&peers{job: job, transport: &http.Transport{
		TLSClientConfig: config, Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: step}).DialContext,
		TLSHandshakeTimeout: step, ResponseHeaderTimeout: step, DisableKeepAlives: true,
	}})
	return nil
}

func (d *dialer) dial() (io.ReadWriteCloser, error) {
	p := d.peers.Load()
	server := p.job.Servers[p.failures.Load()%uint32(len(p.job.Servers))]
	req, err := http.NewRequest(http.MethodGet, server+p.job.Route, nil)
	if err != nil {
		return nil, err
	}
	if query := req.URL.Query(); p.job.Peer != "" {
		query.Set(mountwire.PeerParameter, p.job.Peer)
		req.URL.RawQuery = query.Encode()
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {mountwire.Protocol}}
	if p.job.Token != "" {
		req.Header.Set("Authorization", "Bearer "+p.job.Token)
	}
	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		p.failures.Add(1)
		return nil, fmt.Errorf("reach the volume through %s: %w; `rookery status` says which peers are away", server, err)
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok {
		p.failures.Store(0)
		return conn, nil
	}
	p.failures.Add(1)
	defer resp.Body.Close()
	defer time.AfterFunc(step, func() { resp.Body.Close() }).Stop()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	switch reason := strings.TrimSpace(string(text)); {
	case err != nil:
		return nil, fmt.Errorf("%s answered %s: %w", server, resp.Status, err)
	case resp.StatusCode/100 == 4:
		return nil, remotefs.Refusal(reason)
	default:
		return nil, fmt.Errorf("%s answered: %s", server, reason)
	}
}
