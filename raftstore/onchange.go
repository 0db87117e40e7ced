package raftstore

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// OnChange runs f with a channel that gets a value at first, and whenever something under one of the prefixes changes.
// It returns when f and the watches have ended: with ctx, or at the first error of either.
func OnChange(ctx context.Context, store Store, prefixes []string,
	f func(context.Context, <-chan struct{}) error) error {
	changed := make(chan struct{}, 1)
	g, ctx := errgroup.WithContext(ctx)
	for _, prefix := range prefixes {
		g.Go(func() error { return Wake(ctx, store, prefix, changed) })
	}
	g.Go(func() error { return f(ctx, changed) })
	return g.Wait()
}
