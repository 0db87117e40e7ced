// Package download gets what the files of a revision refer to: Helm charts from repositories and registries, and
// manifests by their URL. It speaks HTTPS only, and stores nothing. Package render calls it.
package download

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oras.land/oras-go/v2/registry/remote/auth"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/logins"
	"github.com/rundigitalplatform/rookery/internal/stall"
)

const (
	// maxFile bounds a chart or a manifest. A release has to fit a Secret, so real ones are far smaller.
	maxFile = 32 << 20
	// maxIndex bounds the index of a repository. The largest public ones have 30 MB.
	maxIndex = 100 << 20
	// stallTime is how long a server may send nothing.
	stallTime = time.Minute
)

// Client downloads with the logins and the CA of a Source.
type Client struct {
	http   *http.Client
	logins []byte // a .dockerconfigjson
}

// New takes the data of a Source's Secret. Only the logins of delivery.SecretRegistries are used, each for its own
// host: the repository's password would go to whichever server a file names.
func New(secret map[string][]byte) (*Client, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("read the system's CAs: %w", err)
	}
	if ca := secret[delivery.SecretCA]; len(ca) > 0 && !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s of the Source's Secret has no certificate in PEM", delivery.SecretCA)
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
		TLSHandshakeTimeout: 30 * time.Second,
	}
	watched := stall.Transport{Next: transport, Patience: stallTime}
	client := &http.Client{Transport: onlyHTTPS{watched}, CheckRedirect: redirect}
	return &Client{http: client, logins: secret[delivery.SecretRegistries]}, nil
}

// redirect keeps a login with its host. net/http would pass it on to other ports and to subdomains.
func redirect(request *http.Request, via []*http.Request) error {
	if request.URL.Host != via[0].URL.Host {
		request.Header.Del("Authorization")
	}
	if len(via) >= 10 {
		return errors.New("stopped after 10 redirects")
	}
	return nil
}

// onlyHTTPS also holds for redirects, and for the URLs in an index. It keeps a repository's authors from reading
// what answers without TLS on the peer's own networks.
type onlyHTTPS struct{ next http.RoundTripper }

func (o onlyHTTPS) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Scheme != "https" {
		return nil, errors.New("only HTTPS is used: serve it by that, or put it among the files")
	}
	return o.next.RoundTrip(request)
}

// File returns what an HTTPS URL has.
func (c *Client) File(ctx context.Context, address string) ([]byte, error) {
	return c.get(ctx, address, maxFile, nil)
}

func (c *Client) get(ctx context.Context, address string, limit int64, header http.Header) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fmt.Errorf("the URL is not valid: %w", errors.Unwrap(err))
	}
	maps.Copy(request.Header, header)
	login, err := logins.Credential(c.logins, request.URL.Host+request.URL.Path)
	if err != nil {
		return nil, err
	} else if login != auth.EmptyCredential {
		request.SetBasicAuth(login.Username, login.Password)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, withCure(err)
	}
	defer response.Body.Close()
	shown := Shown(address)
	switch code := response.StatusCode; code {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("%s answers %d %s: %s", shown, code, http.StatusText(code), loginCure(request.URL.Host))
	default:
		return nil, fmt.Errorf("%s answers %d %s", shown, code, http.StatusText(code))
	}
	content, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", shown, err)
	} else if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s has more than %d MiB", shown, limit>>20)
	}
	return content, nil
}

// Shown is a URL without the parts that may have a password or a token.
func Shown(address string) string {
	address, _, _ = strings.Cut(address, "?")
	if u, err := url.Parse(address); err == nil && u.User != nil {
		u.User = nil
		return u.String()
	}
	return address
}

func loginCure(host string) string {
	return fmt.Sprintf("put a login for %s into %s of the Source's Secret", host, delivery.SecretRegistries)
}

func withCure(err error) error {
	if failed, is := errors.AsType[*url.Error](err); is {
		err = fmt.Errorf("%s: %w", Shown(failed.URL), failed.Err)
	}
	if _, is := errors.AsType[x509.UnknownAuthorityError](err); is {
		return fmt.Errorf("%w: put its CA into %s of the Source's Secret", err, delivery.SecretCA)
	}
	return err
}
