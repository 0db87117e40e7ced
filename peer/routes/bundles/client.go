package bundles

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/apply"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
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
	answer, err := peerhttp.At(c.Base, c.HTTP).Open(ctx, http.MethodGet, stepPath(peer, "layers/"+digest), nil)
	if err != nil {
		return nil, peerhttp.Plain(err)
	}
	return answer.Body, nil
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
	return peerhttp.Plain(peerhttp.At(c.Base, c.HTTP).Call(ctx, http.MethodPost, stepPath(peer, step), body, into))
}

func stepPath(peer, step string) string { return selfupdate.Prefix + url.PathEscape(peer) + "/" + step }
