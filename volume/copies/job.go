package copies

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// job is what the parts of a [Copier] share. Each part has its own state and lock. The copier calls them with its mu
// held, so they never call their planner with their own.
type job struct {
	planner
	cfg    *Config
	shelf  *shelf
	remote remote
}

// planner is the loop of a [Copier], as its parts see it.
type planner interface {
	now() time.Duration
	disk() (ledger.Disk, error)
	lookup(name string) (lifecycle.Local, *stored)
	inspect(read func(*lifecycle.View))
	remember(note func(lifecycle.Memories))
	soon(ctx context.Context, check func(*lifecycle.View) error) error
	holding(ctx context.Context, do func() error, volumes ...string) error
	Changed()
}

// lookup returns what this peer has of a volume, and its record; nil: there is none.
func (c *Copier) lookup(name string) (lifecycle.Local, *stored) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.local[name], c.state.records.byName[name]
}

// inspect calls read with mu.
func (c *Copier) inspect(read func(*lifecycle.View)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	read(c.view())
}

// remember calls note with mu.
func (c *Copier) remember(note func(lifecycle.Memories)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	note(c.state.memory)
}
