package journal

import (
	"context"
	"os"
	"slices"
	"time"
)

// Changes are those that follow one snapshot of a volume. They serve readers of a disk whose daemon does not run.
type Changes struct {
	store *Store
	heads Heads
	name  string
}

// After returns the changes of a volume that may follow a snapshot, or nil.
func (s *Store) After(name, snapshot string) *Changes {
	s.mu.Lock()
	var heads Heads
	for _, seg := range s.segments {
		if mark, has := seg.Heads[name]; has && mark.Snapshot == snapshot {
			heads = Heads{name: mark}
		}
	}
	s.mu.Unlock()
	if !s.Has(heads, name) {
		return nil
	}
	return &Changes{s, heads, name}
}

// Replay is [Store.Replay] in a directory that has a copy of the snapshot.
func (c *Changes) Replay(ctx context.Context, dir string) error {
	return c.store.Replay(ctx, c.heads, c.name, dir)
}

// Measure returns how many bytes a replay writes, and when the last change has arrived.
func (c *Changes) Measure(ctx context.Context) (bytes int64, last time.Time, err error) {
	err = c.store.each(ctx, c.heads, c.name, func(change *Change) error {
		bytes += int64(len(change.Data))
		return nil
	})
	if err != nil {
		return 0, last, err
	}
	for _, seg := range slices.Backward(c.store.chain(c.heads, c.name)) {
		if seg.changed {
			info, err := os.Stat(seg.path())
			if err != nil {
				return 0, last, err
			}
			return bytes, info.ModTime(), nil
		}
	}
	return bytes, last, nil
}
