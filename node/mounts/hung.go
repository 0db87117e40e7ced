package mounts

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"
)

// hungAfter is longer than a sleeping disk takes to spin up.
const hungAfter = 15 * time.Second

// hostPaths finds paths of the machine whose file system hangs. Such a call cannot be ended, so all who ask share one.
type hostPaths struct{ calls singleflight.Group }

// await fails unless probe returns in time.
func (h *hostPaths) await(ctx context.Context, path string, probe func(path string)) error {
	select {
	case <-h.calls.DoChan(path, func() (any, error) { probe(path); return nil, nil }):
		return nil
	case <-ctx.Done():
		return fmt.Errorf("look at %s: %w", path, ctx.Err())
	case <-time.After(hungAfter):
		return fmt.Errorf("the file system of %s does not answer: check its disk or server; the pod waits for it", path)
	}
}

// touch asks a file system what no cache answers. An error is an answer too, which the volume's own checks word.
func touch(path string) { _ = unix.Statfs(path, new(unix.Statfs_t)) }
