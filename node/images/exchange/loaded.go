package exchange

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Loaded asks another peer which image it has for a reference, and what that consists of. [runtime.ErrNotFound] if it
// has none, or one that was pulled.
func (x *Exchange) Loaded(ctx context.Context, peer, ref string) (images.Offer, runtime.ImageContent, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, err := x.askOne(ctx, peer, images.Wanted{Ref: ref, Loaded: true})
	if peerhttp.Status(err) == http.StatusNotFound {
		err = runtime.ErrNotFound
	}
	return a.Offer, a.ImageContent, err
}

// OpenConfig reads the configuration of an image, by its id, from whichever peer has it.
func (x *Exchange) OpenConfig(ctx context.Context, id string) (io.ReadCloser, error) {
	content, err := x.cfg.Engine.Content(ctx, id)
	if err != nil {
		found := slices.Concat(x.ask(ctx, images.Wanted{Ref: id}))
		if len(found) == 0 {
			return nil, fmt.Errorf("no peer that answers has the image %s: %w", id, err)
		}
		content = found[0].ImageContent
	}
	return io.NopCloser(bytes.NewReader(content.Config)), nil
}

// OpenLayer reads a layer from whichever peers have it. Reading fails unless it is whole. The caller closes it.
func (x *Exchange) OpenLayer(ctx context.Context, layer runtime.ImageLayer) io.ReadCloser {
	from := []source{x.here}
	for _, peer := range x.cfg.Peers("") {
		from = append(from, x.at(peer))
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(writeLayer(ctx, w, layer, from)) }()
	return r
}
