package dns01

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"
)

// Cloudflare is a [Provider] for zones at Cloudflare, through libdns.
type Cloudflare struct {
	// TokenFile holds an API token with the permissions Zone:Read and DNS:Edit.
	TokenFile string
	// Client sends the requests; nil means http.DefaultClient.
	Client *http.Client
}

// Validate says what is wrong with the file of the token. It asks no server.
func (c Cloudflare) Validate() error {
	_, err := c.token()
	return err
}

func (c Cloudflare) token() (string, error) {
	token, err := readSecret(c.TokenFile)
	if err == nil && strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s has to hold Cloudflare's API token and nothing else", c.TokenFile)
	}
	return token, err
}

// Add implements [Provider].
func (c Cloudflare) Add(ctx context.Context, r Record) error {
	return c.change(ctx, r, (*cloudflare.Provider).AppendRecords)
}

// Remove implements [Provider].
func (c Cloudflare) Remove(ctx context.Context, r Record) error {
	return c.change(ctx, r, (*cloudflare.Provider).DeleteRecords)
}

type libdnsCall func(*cloudflare.Provider, context.Context, string, []libdns.Record) ([]libdns.Record, error)

func (c Cloudflare) change(ctx context.Context, r Record, call libdnsCall) error {
	token, err := c.token()
	if err != nil {
		return err
	}
	client := &watchedClient{Client: cmp.Or(c.Client, http.DefaultClient)}
	record := libdns.TXT{Name: libdns.RelativeName(r.Name, r.Zone), TTL: ttl, Text: r.Value}
	_, err = call(&cloudflare.Provider{APIToken: token, HTTPClient: client}, ctx, strings.TrimSuffix(r.Zone, "."), []libdns.Record{record})
	if err = cmp.Or(err, client.failed); err != nil {
		said := strings.ReplaceAll(err.Error(), token, "[hidden]") // an answer may quote the request
		return errors.New("at Cloudflare: " + said + "; the token needs Zone:Read and DNS:Edit for this zone")
	}
	return nil
}

// watchedClient remembers a failed request. The library takes a failed search for a TXT record as "there is none",
// and would report a record as removed that is still there.
type watchedClient struct {
	*http.Client
	failed error
}

func (c *watchedClient) Do(req *http.Request) (*http.Response, error) {
	resp, err := c.Client.Do(req)
	if err != nil {
		c.failed = err
	} else if resp.StatusCode >= http.StatusBadRequest {
		c.failed = fmt.Errorf("HTTP %d", resp.StatusCode)
	}
	return resp, err
}
