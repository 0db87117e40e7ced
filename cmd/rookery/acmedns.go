package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
)

// acmeDNSConfig is what is set about ACME's challenge dns-01.
type acmeDNSConfig struct {
	Provider, SecretFile, Server, Hook string
	Domains, Resolvers                 []string
}

func (c *acmeDNSConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.Provider, "ingress-acme-dns", "", "prove hosts to the ACME issuer by TXT records, wildcards too: cloudflare, rfc2136 or hook (default: on port 80)")
	f.StringVar(&c.SecretFile, "ingress-acme-dns-secret-file", "", "file with Cloudflare's API token, the TSIG key, or the hook's credentials")
	f.StringVar(&c.Server, "ingress-acme-dns-server", "", "rfc2136: the primary name server, HOST or HOST:PORT")
	f.StringVar(&c.Hook, "ingress-acme-dns-hook", "", "hook: program that is run with present or cleanup, the record's name and its value")
	f.StringSliceVar(&c.Domains, "ingress-acme-dns-domains", nil, "domains whose hosts are proved by TXT records; others are on port 80 (default: all)")
	f.StringSliceVar(&c.Resolvers, "ingress-acme-dns-resolvers", nil, "resolvers that see the DNS as the issuer does (default: referrals are followed from the top-level domain)")
}

// load returns the solver for an issuer; nil: dns-01 is not used. It reads no file: a peer starts without credentials.
func (c *acmeDNSConfig) load(issuer string) (*dns01.Solver, error) {
	switch {
	case c.Provider == "" && (c.SecretFile+c.Server+c.Hook != "" || len(c.Domains)+len(c.Resolvers) > 0):
		return nil, errors.New("the settings --ingress-acme-dns-… need --ingress-acme-dns: cloudflare, rfc2136 or hook")
	case c.Provider == "":
		return nil, nil
	case issuer == "":
		return nil, errors.New("--ingress-acme-dns needs --ingress-acme, the issuer's directory")
	}
	provider, err := c.provider()
	if err != nil {
		return nil, fmt.Errorf("--ingress-acme-dns %s: %w", c.Provider, err)
	}
	solver := &dns01.Solver{Provider: provider, Domains: c.Domains}
	for _, domain := range c.Domains {
		if len(validation.IsDNS1123Subdomain(strings.ToLower(strings.TrimSuffix(domain, ".")))) > 0 {
			return nil, fmt.Errorf("--ingress-acme-dns-domains %q is not a domain such as example.com", domain)
		}
	}
	for _, resolver := range c.Resolvers {
		addr, err := netip.ParseAddrPort(withDNSPort(resolver))
		if err != nil {
			return nil, fmt.Errorf("--ingress-acme-dns-resolvers %q is not an address such as 192.0.2.1 or 192.0.2.1:53", resolver)
		}
		solver.Resolvers = append(solver.Resolvers, addr.String())
	}
	return solver, nil
}

func (c *acmeDNSConfig) provider() (dns01.Provider, error) {
	var p dns01.Provider
	switch c.Provider {
	case "cloudflare":
		p = dns01.Cloudflare{TokenFile: c.SecretFile}
	case "rfc2136":
		p = dns01.RFC2136{Server: withDNSPort(c.Server), KeyFile: c.SecretFile}
	case "hook":
		p = dns01.Hook{Program: c.Hook, SecretFile: c.SecretFile}
	default:
		return nil, errors.New("the providers are cloudflare, rfc2136 and hook")
	}
	switch {
	case (c.Server != "") != (c.Provider == "rfc2136"):
		return nil, errors.New("--ingress-acme-dns-server is required with rfc2136, and for nothing else")
	case strings.ContainsAny(c.Server, "/ #@"):
		return nil, fmt.Errorf("--ingress-acme-dns-server %q is not HOST or HOST:PORT", c.Server)
	case (c.Hook != "") != (c.Provider == "hook"):
		return nil, errors.New("--ingress-acme-dns-hook is required with hook, and for nothing else")
	case c.SecretFile == "" && c.Provider != "hook":
		return nil, errors.New("--ingress-acme-dns-secret-file is required")
	case c.SecretFile != "" && !filepath.IsAbs(c.SecretFile): // not printed: it may be the secret itself
		return nil, errors.New("--ingress-acme-dns-secret-file is not the absolute path of a file")
	}
	return p, nil
}

// withDNSPort adds port 53 to a host that has none.
func withDNSPort(host string) string {
	if _, _, err := net.SplitHostPort(host); err == nil {
		return host
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), "53")
}
