package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/cmd/mount/internal/remotefs"
	"github.com/rundigitalplatform/rookery/internal/mountwire"
)

// step bounds each step of a connection, so that there is time to try another peer.
const step = 3 * time.Second

// dialer asks the job's first peer for each session, and the next when that fails.
type dialer struct {
	job       mountwire.Job
	transport *http.Transport
	failures  int
}

func newDialer(job mountwire.Job) (*dialer, error) {
	config := &tls.Config{ServerName: job.ServerName, InsecureSkipVerify: job.Insecure, NextProtos: []string{"http/1.1"}}
	if len(job.CA) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(job.CA)
	}
	if len(job.Cert) > 0 {
		pair, err := tls.X509KeyPair(job.Cert, job.Key)
		if err != nil {
			return nil, fmt.Errorf("read the kubeconfig's certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return &dialer{job: job, transport: &http.Transport{
		TLSClientConfig: config, Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: step}).DialContext,
		TLSHandshakeTimeout: step, ResponseHeaderTimeout: step, DisableKeepAlives: true,
	}}, nil
}

func (d *dialer) dial() (io.ReadWriteCloser, error) {
	server := d.job.Servers[d.failures%len(d.job.Servers)]
	req, err := http.NewRequest(http.MethodGet, server+d.job.Route, nil)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {mountwire.Protocol}}
	if d.job.Token != "" {
		req.Header.Set("Authorization", "Bearer "+d.job.Token)
	}
	resp, err := d.transport.RoundTrip(req)
	if err != nil {
		d.failures++
		return nil, fmt.Errorf("reach the volume through %s: %w; `rookery status` says which peers are away", server, err)
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok {
		d.failures = 0
		return conn, nil
	}
	d.failures++
	defer resp.Body.Close()
	defer time.AfterFunc(step, func() { resp.Body.Close() }).Stop()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	switch reason := strings.TrimSpace(string(text)); {
	case err != nil:
		return nil, fmt.Errorf("%s answered %s: %w", server, resp.Status, err)
	case resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s or the volume's peer runs a version of Rookery without mounts: upgrade it", server)
	case resp.StatusCode/100 == 4:
		return nil, remotefs.Refusal(reason)
	default:
		return nil, fmt.Errorf("%s answered: %s", server, reason)
	}
}
