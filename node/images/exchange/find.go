package exchange

import (
	"context"
	"errors"
	"io"

	"golang.org/x/time/rate"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Find implements [images.Sources].
func (x *Exchange) Find(ctx context.Context, w images.Wanted) (images.Found, error) {
	offers, foreign, failed := x.askAll(ctx, w)
	if len(offers) == 0 {
		offers = foreign
	}
	if len(offers) == 0 && len(failed) > 0 {
		return images.Found{}, images.UnaskedError(failed)
	} else if len(offers) == 0 {
		return images.Found{}, runtime.ErrNotFound
	}
	chosen := offers[0]
	out := images.Found{Offer: chosen.Offer, Foreign: chosen.foreign}
	for _, layer := range chosen.Layers {
		out.Size += layer.Size
	}
	out.Read = func(ctx context.Context, name string, perSecond int64, load func(io.Reader) error) error {
		return x.read(ctx, w, offers, name, perSecond, load)
	}
	return out, nil
}

// HasPlatform implements [images.Sources], if the engine has a method of that name.
func (x *Exchange) HasPlatform(ctx context.Context, name string, auth *runtime.RegistryAuth) (bool, error) {
	engine, ok := x.cfg.Engine.(interface {
		HasPlatform(context.Context, string, *runtime.RegistryAuth) (bool, error)
	})
	if !ok {
		return false, errors.ErrUnsupported
	}
	return engine.HasPlatform(ctx, name, auth)
}

// burst is how many bytes are read at once at a limited rate.
const burst = 64 << 10

// slow reads a source no faster than the limiter lets it; without one it is the source.
func slow(from source, limiter *rate.Limiter) source {
	if limiter == nil {
		return from
	}
	return func(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
		r, err := from(ctx, digest, offset)
		if err != nil {
			return nil, err
		}
		return limited{r, func(n int) error { return limiter.WaitN(ctx, n) }}, nil
	}
}

type limited struct {
	io.ReadCloser
	wait func(bytes int) error
}

func (l limited) Read(p []byte) (int, error) {
	n, err := l.ReadCloser.Read(p[:min(burst, len(p))])
	if late := l.wait(n); late != nil {
		return n, late
	}
	return n, err
}
