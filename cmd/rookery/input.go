package main

import (
	"context"
	"io"
	"slices"
)

// interruptible returns a reader that fails when ctx ends, even while a pipe or a terminal sends nothing. main catches
// Ctrl-C, so a plain read would go on waiting. It does not read ahead.
func interruptible(ctx context.Context, from io.Reader) io.Reader {
	return &interruptibleReader{ctx: ctx, from: from}
}

type interruptibleReader struct {
	ctx    context.Context
	from   io.Reader
	buffer []byte // an abandoned read must not write to the caller's
}

func (r *interruptibleReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	r.buffer = slices.Grow(r.buffer[:0], len(p))[:len(p)]
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.from.Read(r.buffer)
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, r.buffer[:n]), err
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}
