// Package exchange moves images between peers, by digest, over the peer port. A peer gives away what its engine has:
// an image's configuration, whose digest is the image's id, and the tar files of its layers, whose digests are in the
// configuration. Who takes an image checks both, and goes on with another peer if one is gone.
//
// Which image a pod may have is package images' affair; package peer says who the others are.
package exchange

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"golang.org/x/time/rate"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Prefix is that of what peers ask each other about images.
const Prefix = "/rookery/v1/exchange/"

// Engine is what the exchange needs of the runtime.
type Engine interface {
	// Content tells what a local image consists of. [runtime.ErrNotFound] if it cannot be given away.
	Content(ctx context.Context, id string) (runtime.ImageContent, error)
	// OpenLayer reads the tar file of a layer, from its byte offset on.
	OpenLayer(ctx context.Context, digest string, offset int64) (io.ReadCloser, error)
	// Resolve asks an image's registry which one it has now, and returns its name by digest.
	Resolve(ctx context.Context, ref string, auth *runtime.RegistryAuth) (string, error)
}

// Config is what an exchange needs.
type Config struct {
	Name   string // of this peer
	Engine Engine
	// Peers are the others that live and may have images, first those that seem to have ref.
	Peers func(ref string) []string
	// Do sends a request to a peer.
	Do     func(peer string, req *http.Request) (*http.Response, error)
	Logger *slog.Logger
}

// Exchange implements [images.Sources]. It may be used concurrently.
type Exchange struct {
	cfg   Config
	turns turns
}

var _ images.Sources = (*Exchange)(nil)

// New has no other effect.
func New(cfg Config) *Exchange { return &Exchange{cfg: cfg} }

// Resolve implements [images.Sources].
func (x *Exchange) Resolve(ctx context.Context, ref string, auth *runtime.RegistryAuth) (string, error) {
	return x.cfg.Engine.Resolve(ctx, ref, auth)
}

// Take implements [images.Sources].
func (x *Exchange) Take(ctx context.Context, w images.Wanted, load func(io.Reader) error) (images.Offer, error) {
	offers, _ := x.ask(ctx, w)
	if len(offers) == 0 {
		return images.Offer{}, runtime.ErrNotFound
	}
	chosen := offers[0]
	name := chosen.Name
	if w.Digest != "" {
		name = images.Tagged(w)
	}
	if err := x.read(ctx, w, offers, name, 0, load); err != nil {
		return images.Offer{}, err
	}
	return chosen.Offer, nil
}

// read has load read an archive of the first offer, at so many bytes a second; 0: at any rate.
func (x *Exchange) read(ctx context.Context, w images.Wanted, offers []offered, name string, perSecond int64, load func(io.Reader) error) error {
	var limiter *rate.Limiter
	if perSecond > 0 {
		limiter = rate.NewLimiter(rate.Limit(perSecond), burst)
	}
	chosen, from := offers[0], []source{x.here}
	for _, o := range offers {
		if o.ID == chosen.ID {
			from = append(from, slow(x.at(o.peer), limiter))
		}
	}
	r, written := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		written.CloseWithError(writeArchive(ctx, written, chosen.answer, name, from))
	}()
	err := load(r)
	r.CloseWithError(errors.New("the engine reads no more")) // who still writes ends
	<-done
	if err != nil {
		return err
	}
	x.cfg.Logger.Info("took an image from another peer", "image", w.Ref, "peer", chosen.peer)
	return nil
}
