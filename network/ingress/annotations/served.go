package annotations

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// access reads passwords and addresses.
func (r *reader) access(domain, name, value string) (err error) {
	w := &r.wants
	switch name {
	case "auth-type":
		if off(value) {
			return nil
		}
		if r.asks = true; value != "basic" && value != "basic-auth" {
			err = fmt.Errorf("%q is not supported: use basic", value)
		}
	case "auth-secret":
		namespace, secret, ok := strings.Cut(value, "/")
		if !ok {
			namespace, secret = r.namespace, value
		}
		if w.Users.Secret = secret; namespace != r.namespace {
			err = errors.New("the Secret has to be in the Ingress's own namespace")
		}
		w.Users.Map = w.Users.Map || domain == "haproxy.org" || domain == "haproxy.com"
	case "auth-secret-type":
		w.Users.Map = value == "auth-map"
	case "auth-realm":
		w.Users.Realm = value
	case "satisfy":
		w.Any = value == "any"
	case "whitelist-source-range", "allowlist-source-range", "allow-list", "whitelist", "inbound-cidrs":
		w.Allow, err = networks(w.Allow, value)
	case "denylist-source-range", "blacklist-source-range", "deny-list", "blacklist":
		w.Deny, err = networks(w.Deny, value)
	default:
		return errNotMine
	}
	return err
}

// networks adds those of a list, in which an address stands for itself.
func networks(to []netip.Prefix, given string) ([]netip.Prefix, error) {
	for _, text := range list(given) {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			addr, err := netip.ParseAddr(text)
			if err != nil {
				return to, fmt.Errorf("%q is not a network such as 192.168.1.0/24", text)
			}
			p = netip.PrefixFrom(addr, addr.BitLen())
		}
		to = append(to, p.Masked())
	}
	return to, nil
}

// route reads paths and redirects to TLS.
func (r *reader) route(domain, name, value string) error {
	w := &r.wants
	switch name {
	case "rewrite-target":
		w.Rewrite.To, w.Rewrite.Prefix = value, domain != nginx
		if value != "" && !strings.HasPrefix(value, "/") {
			return fmt.Errorf("%q is not a path", value)
		}
	case "use-regex":
		w.Rewrite.Regex = value == "true"
	case "rule-type": // of Traefik 1
		if strings.HasPrefix(value, "PathPrefixStrip") {
			w.Rewrite = Rewrite{To: "/", Prefix: true}
		} else if value != "PathPrefix" {
			return unserved("only PathPrefix and PathPrefixStrip are supported")
		}
	case "ssl-redirect":
		w.Plain = value == "false"
	case "force-ssl-redirect", "router.tls", "redirect-to-https":
		w.TLS = w.TLS || value == "true"
	case "ingress.allow-http":
		w.TLS = w.TLS || value == "false"
	case "router.entrypoints", "frontend-entry-points":
		return r.entryPoints(list(value))
	case "protocols": // of Kong
		w.TLS = w.TLS || value != "" && !slices.Contains(list(value), "http") && !slices.Contains(list(value), "grpc")
	default:
		return errNotMine
	}
	return nil
}

// entryPoints reads Traefik's. One with a name of the user's may be a port that only the LAN reaches.
func (r *reader) entryPoints(points []string) error {
	has := func(names ...string) bool {
		return slices.ContainsFunc(points, func(p string) bool { return slices.Contains(names, strings.ToLower(p)) })
	}
	switch {
	case len(points) == 0 || has("web", "http"):
	case has("websecure", "web-secure", "https"):
		r.wants.TLS = true
	default:
		return fmt.Errorf("the entry point %q may keep clients out, and only web and websecure are known here", points[0])
	}
	return nil
}

// backend reads how pods are spoken to.
func (r *reader) backend(_, name, value string) error {
	w := &r.wants
	switch name {
	case "backend-protocol", "service.serversscheme", "protocol":
		protocol := map[string]string{
			"http": "http", "auto_http": "http", "h1": "http", "ws": "http", "h2c": "h2c", "h2": "h2c", "grpc": "h2c",
			"https": "https", "grpcs": "https", "h1-ssl": "https", "h2-ssl": "https", "wss": "https",
		}[strings.ToLower(value)]
		if protocol == "" {
			return unserved("the backend protocol %q is not supported: use HTTP, HTTPS or GRPC", value)
		}
		w.Protocol = protocol
	case "server-ssl", "secure-backends", "upstream-protocol.tls", "upstream-protocol.h2":
		if !off(value) {
			w.Protocol = "https"
		}
	case "server-proto", "upstream-protocol.h2c":
		if !off(value) && w.Protocol != "https" {
			w.Protocol = "h2c"
		}
	default:
		return errNotMine
	}
	return nil
}

// limits reads timeouts and sizes.
func (r *reader) limits(_, name, value string) (err error) {
	w := &r.wants
	switch name {
	case "proxy-read-timeout", "response-timeout":
		w.Timeout, err = duration(value, time.Second)
	case "timeout-server", "read-timeout": // of HAProxy and Kong
		w.Timeout, err = duration(value, time.Millisecond)
	case "proxy-send-timeout":
		w.SendTimeout, err = duration(value, time.Second)
	case "write-timeout":
		w.SendTimeout, err = duration(value, time.Millisecond)
	case "proxy-body-size", "client-max-body-size":
		w.MaxBody, err = size(value)
	default:
		return errNotMine
	}
	return err
}

// duration reads one such as 90s, 1h30m or 1d, or a number of units.
func duration(text string, unit time.Duration) (*time.Duration, error) {
	if text == "infinity" || text == "infinite" {
		return new(time.Duration), nil
	}
	number, days := strings.CutSuffix(text, "d")
	if days {
		unit = 24 * time.Hour
	}
	if n, err := strconv.ParseUint(number, 10, 63); err == nil {
		const century = 100 * 365 * 24 * time.Hour
		return new(min(time.Duration(n), century/unit) * unit), nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return nil, unserved("%q is not a time such as 300 or 5m", text)
	}
	return &d, nil
}

// size reads nginx's: bytes, or k, m or g of 1024 each.
func size(text string) (*int64, error) {
	number, shift := strings.ToLower(text), 0
	for i, suffix := range []string{"k", "m", "g"} {
		if rest, ok := strings.CutSuffix(number, suffix); ok && shift == 0 {
			number, shift = rest, 10*(i+1)
		}
	}
	n, err := strconv.ParseUint(number, 10, 63-shift)
	if err != nil {
		return nil, unserved("%q is not a size such as 8m", text)
	}
	return new(int64(n) << shift), nil
}
