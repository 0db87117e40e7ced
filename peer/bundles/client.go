package bundles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/rundigitalplatform/rookery/machines/bundle"
	"github.com/rundigitalplatform/rookery/machines/bundle/apply"
	"github.com/rundigitalplatform/rookery/machines/selfupdate"
)

// Client is [apply.Peers].
type Client struct {
	Base string // https://host:port
	HTTP *http.Client
}

// Survey implements [apply.Peers].
func (c Client) Survey(ctx context.Context, peer string, q apply.Question) (stock apply.Stock, err error) {
	err = c.post(ctx, peer, "survey", q, nil, &stock)
	return stock, err
}

// Layer implements [apply.Peers].
func (c Client) Layer(ctx context.Context, peer, digest string) (io.ReadCloser, error) {
	return c.do(ctx, http.MethodGet, peer, "layers/"+digest, nil)
}

// Load implements [apply.Peers].
func (c Client) Load(ctx context.Context, peer string, digests map[string][]string, archive io.Reader) error {
	return c.post(ctx, peer, "image", digests, archive, nil)
}

// Release implements [apply.Peers].
func (c Client) Release(ctx context.Context, peer string, ids []string) error {
	return c.post(ctx, peer, "release", ids, nil, nil)
}

// Accepts implements [apply.Peers].
func (c Client) Accepts(ctx context.Context, peer string, header bundle.Header) (arch string, err error) {
	err = c.post(ctx, peer, "program?dry-run", header, nil, &arch)
	return arch, err
}

// Update implements [apply.Peers].
func (c Client) Update(ctx context.Context, peer string, header bundle.Header, program io.Reader) error {
	return c.post(ctx, peer, "program", header, program, nil)
}

func (c Client) post(ctx context.Context, peer, step string, line any, file io.Reader, into any) error {
	body, err := selfupdate.Body(line, file)
	if err != nil {
		return err
	}
	answer, err := c.do(ctx, http.MethodPost, peer, step, body)
	if err != nil {
		return err
	}
	defer answer.Close()
	if into == nil {
		return nil
	}
	if err := json.NewDecoder(answer).Decode(into); err != nil {
		return fmt.Errorf("read its answer: %w", err)
	}
	return nil
}

func (c Client) do(ctx context.Context, method, peer, step string, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.Base+selfupdate.Prefix+url.PathEscape(peer)+"/"+step, body)
	if err != nil {
		return nil, err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 == 2 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	switch {
	case resp.StatusCode == http.StatusNotFound, resp.StatusCode == http.StatusServiceUnavailable: // the latter: a witness
		return nil, errors.New("its rookery, or that of the peer that was asked, is too old to take bundles: " +
			"upgrade it once by `rookery upgrade` or by hand")
	case err != nil || len(text) == 0:
		return nil, fmt.Errorf("%s answered %s", c.Base, resp.Status)
	}
	return nil, errors.New(strings.TrimSpace(string(text)))
}
