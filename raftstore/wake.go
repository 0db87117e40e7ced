package raftstore

import (
	"context"
	"errors"
	"fmt"
)

// Wake wakes whenever something under a prefix may have changed, and at first, until ctx ends. It does not block on wake, which
// should have room for one.
func Wake(ctx context.Context, store Store, prefix string, wake chan<- struct{}) error {
	for ctx.Err() == nil {
		w, err := store.Watch(prefix, store.Revision())
		if err != nil {
			return fmt.Errorf("watch %s: %w", prefix, err)
		}
		for err == nil {
			select {
			case wake <- struct{}{}:
			default:
			}
			_, err = w.Next(ctx)
		}
		w.Close()
		if ctx.Err() == nil && !errors.Is(err, ErrCompacted) {
			return fmt.Errorf("watch %s: %w", prefix, err)
		}
	}
	return nil
}

// AwaitKey blocks until there is a key that begins with prefix, or ctx ends. It costs nothing while nothing changes there.
func AwaitKey(ctx context.Context, store Store, prefix string) error {
	for {
		all, err := store.List(prefix, "", 0, 1)
		if err != nil {
			return fmt.Errorf("look for %s: %w", prefix, err)
		}
		if all.Total > 0 {
			return nil
		}
		w, err := store.Watch(prefix, all.Revision)
		if err == nil {
			_, err = w.Next(ctx)
			w.Close()
		}
		if err != nil && !errors.Is(err, ErrCompacted) { // else the state was replaced: look again
			return fmt.Errorf("watch %s: %w", prefix, err)
		}
	}
}
