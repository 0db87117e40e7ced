package ingress

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"
)

// accepted is a connection to one of the machine's addresses.
type accepted struct {
	net.Conn
	last byte
}

func (d accepted) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, d.last)} }

func TestHandshakesSignWithinBounds(t *testing.T) {
	for name, c := range map[string]struct {
		hello func(i int) (string, byte)
		most  int
	}{
		"the host of a rule":         {func(int) (string, byte) { return "shop.example", 1 }, 1},
		"no name":                    {func(int) (string, byte) { return "", 1 }, 1},
		"names without a rule":       {func(i int) (string, byte) { return fmt.Sprint("n", i, ".example"), 1 }, 1},
		"an Ingress's wildcard":      {func(i int) (string, byte) { return fmt.Sprint("n", i, ".apps.example"), 1 }, 1},
		"a Gateway's wildcard":       {func(i int) (string, byte) { return fmt.Sprint("n", i, ".edge.example"), 1 }, 1},
		"deep below a Gateway's":     {func(i int) (string, byte) { return fmt.Sprint("a.n", i, ".edge.example"), 1 }, 65},
		"a wildcard of home.arpa":    {func(i int) (string, byte) { return fmt.Sprint("n", i, ".home.arpa"), 1 }, 65},
		"all addresses of a network": {func(i int) (string, byte) { return "", byte(i) }, 65},
	} {
		rules, signings := newTable(), 0
		rules.exact["shop.example"], rules.below["edge.example"] = &site{}, &site{}
		rules.wildcard["apps.example"], rules.wildcard["home.arpa"] = &site{}, &site{}
		certs := &certificates{table: func() *table { return rules }}
		certs.ours.issue = func(names []string, _ []netip.Addr) (*tls.Certificate, error) {
			signings++ // with the dates that the cluster's CA gives
			return &tls.Certificate{Leaf: &x509.Certificate{DNSNames: names, NotBefore: time.Unix(0, 0), NotAfter: time.Now().Add(90 * 24 * time.Hour)}}, nil
		}
		for i := range 250 {
			host, addr := c.hello(i)
			cert, err := certs.get(&tls.ClientHelloInfo{ServerName: host, Conn: accepted{last: addr}})
			must(t, err)
			if _, known := rules.known(host); known && i < 10 && cert.Leaf.VerifyHostname(host) != nil {
				t.Errorf("%s: %s is shown a certificate for %v", name, host, cert.Leaf.DNSNames)
			}
		}
		if signings > c.most {
			t.Errorf("%s: %d certificates for 250 handshakes, want %d at most", name, signings, c.most)
		}
	}
}

func TestSignedAreMadeAnew(t *testing.T) {
	current := true
	s := signed{
		issue: func([]string, []netip.Addr) (*tls.Certificate, error) {
			return &tls.Certificate{Leaf: &x509.Certificate{}}, nil
		},
		issued: func(*x509.Certificate) bool { return current },
	}
	for why, change := range map[string]func(c *signedCert){
		"its age":                func(c *signedCert) { c.made = c.made.Add(-signedFor - time.Hour) },
		"a clock that went back": func(c *signedCert) { c.made = c.made.Add(signedFor + time.Hour) },
		"another CA":             func(*signedCert) { current = false },
	} {
		current = true
		before, err := s.get("a", byRule, nil, nil)
		must(t, err)
		c := s.kept["a"]
		change(&c)
		s.kept["a"] = c
		if after, err := s.get("a", byRule, nil, nil); err != nil || after == before {
			t.Errorf("a certificate is kept in spite of %s: %v", why, err)
		}
	}
}
