package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// load is what wrk has seen.
type load struct{ requests, perSecond, p99Millis float64 }

// wrk asks for a small answer on 32 connections that it keeps.
func (p *proxies) wrk(ctx context.Context, to proxy, secure bool, length time.Duration) (load, error) {
	url := "http://" + to.plain
	if secure {
		url = "https://" + to.tls
	}
	out, err := p.lab.Run(ctx, lab.Client, p.tool("wrk"), "-t1", "-c32", "-d"+length.String(), "--timeout", "10s", "--latency", "-H", "Host: "+site, url+"/readyz")
	if err != nil {
		return load{}, err
	}
	return readWrk(out)
}

// readWrk reads wrk's report. A run in which a request has failed does not count.
func readWrk(report string) (load, error) {
	m := regexp.MustCompile(`(?ms)^ +99%\s+(\S+).*\s(\d+) requests in.*Requests/sec:\s+(\S+)`).FindStringSubmatch(report)
	if m == nil || m[2] == "0" || strings.Contains(report, "Non-2xx") || strings.Contains(report, "Socket errors") {
		return load{}, fmt.Errorf("wrk reports no clean run: %s", report)
	}
	p99, err1 := time.ParseDuration(m[1])
	requests, err2 := strconv.ParseFloat(m[2], 64)
	rate, err3 := strconv.ParseFloat(m[3], 64)
	return load{requests, rate, p99.Seconds() * 1e3}, errors.Join(err1, err2, err3)
}

// connect connects from the LAN. A handshake is a full one of TLS 1.3, with the key exchange that all three have.
func (p *proxies) connect(ctx context.Context, to proxy, secure bool) (net.Conn, error) {
	if !secure {
		return p.lab.DialFrom(ctx, lab.Client, "tcp", to.plain)
	}
	raw, err := p.lab.DialFrom(ctx, lab.Client, "tcp", to.tls)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, &tls.Config{ServerName: site, RootCAs: p.roots, MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}})
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

// fetch gets a path on a connection, which stays open, and returns the size of the answer.
func fetch(conn net.Conn, path string) (int64, error) {
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return 0, err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, site); err != nil {
		return 0, err
	}
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 64<<10), nil)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return io.Copy(io.Discard, resp.Body)
}

// visit fetches a path so many times, on a connection of its own, and returns the size of all answers.
func (p *proxies) visit(ctx context.Context, to proxy, secure bool, path string, times int) (size int64, err error) {
	conn, err := p.connect(ctx, to, secure)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for range times {
		n, err := fetch(conn, path)
		if err != nil {
			return 0, err
		}
		size += n
	}
	return size, nil
}
