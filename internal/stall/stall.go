// Package stall ends a transfer that makes no progress, and never one that only takes long. Whoever starts a transfer
// watches its context, and whoever moves the bytes reports progress to that context.
package stall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// ErrStalled is in the [context.Cause] of a context that a watch has ended.
var ErrStalled = errors.New("no progress")

// key is that of the function which tells all watches of a context of progress.
type key struct{}

// Watch returns a context that ends when it has had no [Progress] for patience, or by stop. Watches nest.
func Watch(ctx context.Context, patience time.Duration) (_ context.Context, stop func()) {
	ctx, timer, stop := arm(ctx, patience)
	return OnProgress(ctx, func() { timer.Reset(patience) }), stop
}

// WatchStart is [Watch] until the first progress. After that it has no limit.
func WatchStart(ctx context.Context, patience time.Duration) (_ context.Context, stop func()) {
	ctx, timer, stop := arm(ctx, patience)
	return OnProgress(ctx, func() { timer.Stop() }), stop
}

func arm(ctx context.Context, patience time.Duration) (_ context.Context, _ *time.Timer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(patience, func() { cancel(fmt.Errorf("%w for %v", ErrStalled, patience)) })
	return ctx, timer, func() { timer.Stop(); cancel(nil) }
}

// OnProgress returns a context whose [Progress] also calls f.
func OnProgress(outer context.Context, f func()) context.Context {
	return context.WithValue(outer, key{}, func() { f(); Progress(outer) })
}

// Progress tells the watches of ctx, if it has any, that the transfer has advanced. It is safe for concurrent use.
func Progress(ctx context.Context) {
	if tell, watched := ctx.Value(key{}).(func()); watched {
		tell()
	}
}

// Explain returns the stall that has ended ctx in place of the error that this has caused. Otherwise it returns err.
func Explain(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrStalled) {
		return cause
	}
	return err
}

// Reader reports all that is read from r as [Progress].
func Reader(ctx context.Context, r io.Reader) io.Reader { return reader{ctx, r} }

type reader struct {
	ctx context.Context
	r   io.Reader
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if n > 0 {
		Progress(r.ctx)
	}
	return n, err
}
