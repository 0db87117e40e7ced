package peer

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
)

// group is parts that run side by side, and end together.
type group struct {
	*errgroup.Group
	ctx context.Context // ends with the parent, or when a part fails
}

func newGroup(parent context.Context) group {
	g, ctx := errgroup.WithContext(parent)
	return group{g, ctx}
}

// start runs a part. If it ends before it was told to, it takes the rest down.
func (g group) start(name string, run func(context.Context) error) {
	g.Go(func() error {
		if err := run(g.ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if g.ctx.Err() == nil {
			return fmt.Errorf("%s ended by itself", name)
		}
		return nil
	})
}

// startStoppable is start for a part that may be ended before the others. stop returns when it has ended.
func (g group) startStoppable(name string, run func(context.Context) error) (stop func()) {
	own, cancel := context.WithCancel(g.ctx)
	ended := make(chan struct{})
	group{g.Group, own}.start(name, func(ctx context.Context) error {
		defer close(ended)
		return run(ctx)
	})
	return func() { cancel(); <-ended }
}

// await returns when done is closed; false: the group has ended before.
func (g group) await(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-g.ctx.Done():
		return false
	}
}

// again is how soon leader work that failed is begun anew within its term.
const again = time.Second

// tend runs leader work until ctx ends. What fails is logged and begun again, because giving up would leave the
// cluster without it while this peer goes on leading.
func tend(ctx context.Context, log *slog.Logger, name string, run func(context.Context) error) {
	for ctx.Err() == nil {
		err := run(ctx)
		if ctx.Err() != nil {
			break
		}
		log.Error("leader work failed, beginning again", "work", name, "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(again):
		}
	}
}
