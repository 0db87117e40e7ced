package main

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// apiURL reads where a peer's API is, as a person names it: HOST, which gets the given port, HOST:PORT, or an https
// URL. A URL stays as it is, since a proxy may be in between.
func apiURL(text, port string) (*url.URL, error) {
	full, isURL := text, strings.Contains(text, "://")
	if addr, err := netip.ParseAddr(text); err == nil && addr.Is6() {
		full = "[" + text + "]"
	}
	if !isURL {
		full = "https://" + full
	}
	u, err := url.Parse(full)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Count(u.Host, ":") > 1 && u.Host[0] != '[' {
		return nil, fmt.Errorf("%q is not a peer's address: write HOST, HOST:PORT or https://HOST:PORT", text)
	}
	if !isURL && u.Port() == "" && port != "" {
		u.Host = net.JoinHostPort(u.Hostname(), port)
	}
	return u, nil
}
