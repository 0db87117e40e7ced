package copies

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/internal/leaf/peerhttp"
)

// Prefix is that of what peers ask each other about volumes.
const Prefix = "/rookery/v1/volumes/"

// maxAnswer bounds a question and an answer, in bytes: some thousand volumes.
const maxAnswer = 8 << 20

// ask is [peerhttp.Client.Call] below Prefix.
func (c *Copier) ask(ctx context.Context, peer, method, path string, body, v any) error {
	return peerhttp.Plain(peerhttp.Named(peer, c.cfg.Do).Limit(maxAnswer).Call(ctx, method, Prefix+path, body, v))
}

// unknown tells whether a peer is of a version that does not know what it was asked for.
func unknown(err error) bool { return peerhttp.Status(err) == http.StatusNotFound }

// call posts a question as JSON, and reads the answer into v.
func (c *Copier) call(ctx context.Context, peer, path string, question, v any) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return c.ask(ctx, peer, http.MethodPost, path, question, v)
}
