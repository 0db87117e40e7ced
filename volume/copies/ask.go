package copies

import (
	"context"
	"net/http"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// Prefix is that of what peers ask each other about volumes.
const Prefix = "/rookery/v1/volumes/"

// maxAnswer bounds a question and an answer, in bytes: some thousand volumes.
const maxAnswer = 8 << 20

// remote asks other peers, by [Config.Do].
type remote func(peer string, req *http.Request) (*http.Response, error)

// ask is [peerhttp.Client.Call] below Prefix.
func (r remote) ask(ctx context.Context, peer, method, path string, body, v any) error {
	return peerhttp.Plain(peerhttp.Named(peer, r).Limit(maxAnswer).Call(ctx, method, Prefix+path, body, v))
}

// call posts a question as JSON, and reads the answer into v.
func (r remote) call(ctx context.Context, peer, path string, question, v any) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return r.ask(ctx, peer, http.MethodPost, path, question, v)
}
