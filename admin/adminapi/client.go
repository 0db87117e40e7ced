package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/rotation"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// Client asks a peer.
type Client struct {
	Base string // https://host:port
	HTTP *http.Client
}

// Status asks for the one-screen summary.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	err = c.call(ctx, http.MethodGet, "status", &s)
	return s, err
}

// Peers asks for all peers.
func (c *Client) Peers(ctx context.Context) (p []PeerInfo, err error) {
	err = c.call(ctx, http.MethodGet, "peers", &p)
	return p, err
}

// Answers asks for those of the peer's Ingresses while versions are tried.
func (c *Client) Answers(ctx context.Context) (all map[string]rollout.Answers, err error) {
	err = c.call(ctx, http.MethodGet, "answers", &all)
	return all, err
}

// RemovePeer takes a peer that is gone for good out of the cluster.
func (c *Client) RemovePeer(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "peers/"+url.PathEscape(name), nil)
}

// CreateToken makes a join token.
func (c *Client) CreateToken(ctx context.Context, ttl time.Duration) (t TokenInfo, err error) {
	err = c.call(ctx, http.MethodPost, "tokens?expires="+ttl.String(), &t)
	return t, err
}

// Tokens lists the join tokens, without their secrets.
func (c *Client) Tokens(ctx context.Context) (t []TokenInfo, err error) {
	err = c.call(ctx, http.MethodGet, "tokens", &t)
	return t, err
}

// RevokeToken makes a join token useless.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "tokens/"+url.PathEscape(id), nil)
}

// SetBackend changes how packets travel between peers.
func (c *Client) SetBackend(ctx context.Context, kind string) error {
	return c.call(ctx, http.MethodPut, "network/backend/"+url.PathEscape(kind), nil)
}

// RotateSecretsKey asks for another key of Secrets. It returns before there is one; see [Client.SecretsKey].
func (c *Client) RotateSecretsKey(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "rotations/secrets", nil)
}

// SecretsKey tells how far a rotation is.
func (c *Client) SecretsKey(ctx context.Context) (p keyring.Progress, err error) {
	err = c.call(ctx, http.MethodGet, "rotations/secrets", &p)
	return p, err
}

// RotateCA exchanges the cluster's CA for a new one, and accepts the old one until a time at least; zero: no longer than needed.
// While that goes on, it only changes the time, if one is given. It returns before anything is done; see [Client.CA].
func (c *Client) RotateCA(ctx context.Context, until time.Time) error {
	query := ""
	if !until.IsZero() {
		query = "?until=" + url.QueryEscape(until.Format(time.RFC3339))
	}
	return c.call(ctx, http.MethodPost, "rotations/ca"+query, nil)
}

// CA tells how far its rotation is.
func (c *Client) CA(ctx context.Context) (p rotation.Progress, err error) {
	err = c.call(ctx, http.MethodGet, "rotations/ca", &p)
	return p, err
}

// LoadImage sends an archive to one peer or to "all", and calls each with what
// became of it as the peers finish.
func (c *Client) LoadImage(ctx context.Context, archive io.Reader, peer string, each func(ImageResult)) error {
	resp, err := c.open(ctx, http.MethodPost, "images?peer="+url.QueryEscape(peer), io.NopCloser(archive))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	for dec := json.NewDecoder(resp.Body); ; {
		var res ImageResult
		if err := dec.Decode(&res); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the answer of %s: %w", c.Base, err)
		}
		each(res)
	}
}

func (c *Client) call(ctx context.Context, method, path string, into any) error {
	return peerhttp.At(c.Base, c.HTTP).Call(ctx, method, adminwire.Prefix+path, nil, into)
}

func (c *Client) post(ctx context.Context, path string, body, into any) error {
	return peerhttp.At(c.Base, c.HTTP).Call(ctx, http.MethodPost, adminwire.Prefix+path, body, into)
}

func (c *Client) open(ctx context.Context, method, path string, body io.Reader) (*http.Response, error) {
	return peerhttp.At(c.Base, c.HTTP).Open(ctx, method, adminwire.Prefix+path, body)
}
