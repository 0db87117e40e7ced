package stall

import (
	"context"
	"io"
	"net/http"
	"time"
)

// Request calls do, and fails with [ErrStalled] if the server is silent for patience: before it answers, or during a
// read of the body. The time between two reads does not count, so the reader may pause. The caller closes the body.
func Request(ctx context.Context, patience time.Duration, do func(context.Context) (*http.Response, error)) (
	*http.Response, error) {
	ctx, timer, stop := arm(ctx, patience)
	response, err := do(OnProgress(ctx, func() { timer.Reset(patience) }))
	if timer.Stop(); err != nil {
		stop()
		return nil, Explain(ctx, err)
	}
	response.Body = body{response.Body, ctx, timer, patience, stop}
	return response, nil
}

type body struct {
	io.ReadCloser
	ctx      context.Context
	timer    *time.Timer
	patience time.Duration
	stop     func()
}

func (b body) Read(p []byte) (int, error) {
	b.timer.Reset(b.patience)
	defer b.timer.Stop()
	n, err := b.ReadCloser.Read(p)
	return n, Explain(b.ctx, err)
}

func (b body) Close() error {
	defer b.stop()
	return b.ReadCloser.Close()
}

// Transport makes each request a [Request]. What it uploads counts as progress.
type Transport struct {
	Next     http.RoundTripper
	Patience time.Duration
}

// RoundTrip implements [http.RoundTripper].
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	return Request(r.Context(), t.Patience, func(ctx context.Context) (*http.Response, error) {
		r := r.WithContext(ctx)
		if r.Body != nil && r.Body != http.NoBody {
			r.Body = struct {
				io.Reader
				io.Closer
			}{Reader(ctx, r.Body), r.Body}
		}
		return t.Next.RoundTrip(r)
	})
}
