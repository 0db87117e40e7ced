package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/network/ingress"
)

// ingressConfig is what is set about Ingresses.
type ingressConfig struct {
	HTTP, HTTPS    uint16
	Timeout        time.Duration
	MaxBody        string
	TrustedProxies []string
	AccessLog      string
	ACME           string
	ACMEEmail      string
	ACMECAFile     string
	ACMEDNS        acmeDNSConfig
}

func (c *ingressConfig) flags(f *pflag.FlagSet) {
	f.Uint16Var(&c.HTTP, "ingress-http", 80, "port of Ingresses, opened when there is one; 0: none")
	f.Uint16Var(&c.HTTPS, "ingress-https", 443, "port of Ingresses with TLS; 0: none")
	f.Var(cli.Duration(&c.Timeout, time.Minute), "ingress-timeout",
		"how long a pod behind an Ingress may take until its response begins")
	f.StringVar(&c.MaxBody, "ingress-max-body", "0", "how large the body of a request to an Ingress may be, such as 100Mi; 0 is no bound")
	f.StringSliceVar(&c.TrustedProxies, "ingress-trusted-proxies", nil, "networks of proxies before the peers, whose X-Forwarded-For is believed")
	f.StringVar(&c.ACME, "ingress-acme", "", "directory URL of an ACME issuer for Ingresses that ask for it, e.g. https://acme-v02.api.letsencrypt.org/directory; the same on every peer (default: none)")
	f.StringVar(&c.ACMEEmail, "ingress-acme-email", "", "email address that the ACME issuer may write to")
	f.StringVar(&c.ACMECAFile, "ingress-acme-ca-file", "", "CA of an ACME issuer that this machine does not trust, PEM")
	c.ACMEDNS.flags(f)
	f.StringVar(&c.AccessLog, "ingress-access-log", "", "file to write each request to an Ingress down in, rotated at 10 MB (default: none)")
}

// load is the configuration of the proxy as far as it is set, without what only a running peer has.
func (c *ingressConfig) load() (ingress.Config, error) {
	out := ingress.Config{HTTP: c.HTTP, HTTPS: c.HTTPS, Timeout: c.Timeout}
	if c.HTTP == c.HTTPS && c.HTTP != 0 {
		return out, fmt.Errorf("--ingress-http and --ingress-https are both %d", c.HTTP)
	}
	if u, err := url.Parse(c.ACME); c.ACME != "" && (err != nil || u.Scheme != "https" || u.Host == "") {
		return out, fmt.Errorf("--ingress-acme %q is not an https URL such as https://acme-v02.api.letsencrypt.org/directory", c.ACME)
	}
	if c.ACME != "" && c.HTTP != 80 && c.ACMEDNS.Provider == "" {
		return out, fmt.Errorf("--ingress-acme needs --ingress-http 80, for the http-01 challenge, or --ingress-acme-dns")
	}
	solver, err := c.ACMEDNS.load(c.ACME)
	if err != nil {
		return out, err
	}
	out.ACME = ingress.ACME{Directory: c.ACME, Email: c.ACMEEmail, DNS: solver}
	if c.ACMECAFile != "" {
		text, err := cli.ReadText(c.ACMECAFile, nil)
		if err != nil {
			return out, fmt.Errorf("ingress-acme-ca-file: %w", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM([]byte(text)) {
			return out, fmt.Errorf("ingress-acme-ca-file %s holds no certificate in PEM", c.ACMECAFile)
		}
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig = &tls.Config{RootCAs: pool}
		out.ACME.Client = &http.Client{Transport: transport}
	}
	size, err := resource.ParseQuantity(c.MaxBody)
	if err != nil || size.Sign() < 0 {
		return out, fmt.Errorf("--ingress-max-body %q is not a size such as 100Mi", c.MaxBody)
	}
	out.MaxBody = size.Value()
	out.TrustedProxies, err = networks("ingress-trusted-proxies", c.TrustedProxies)
	return out, err
}

// access opens the access log; nil: none.
func (c *ingressConfig) access() (*slog.Logger, error) {
	if c.AccessLog == "" {
		return nil, nil
	}
	out, err := rotated("ingress-access-log", c.AccessLog, 10, 5)
	if err != nil {
		return nil, err
	}
	return slog.New(slog.NewJSONHandler(out, nil)), nil
}
