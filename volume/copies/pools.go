package copies

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Pools are the disks behind the stores of a [Config]. Of a volume whose pool is away this peer has nothing for the time
// being, as of one that it has lost. Its entry of the ledger stays, so it is known again when the pool is back.
type Pools interface {
	// Of names the pool that has a volume, and Away says why that cannot be used. They must not block.
	Of(name string) string
	Away(name string) error
	// Room is [Config.Room] for the pool of a volume, and Sync has that count all that was written.
	Room(name string) (int64, error)
	Sync(name string) error
	Describe() []inventory.Pool
	// JournalDirs returns the directories for journals of the usable pools but the default one, by pool. It must not block.
	// JournalRoom returns the free bytes for one of these directories, and fails if its disk is missing.
	JournalDirs() map[string]string
	JournalRoom(dir string) (int64, error)
}

// away is why the pool of a volume cannot be used; nil: it can.
func (s *shelf) away(name string) error {
	if s.cfg.Pools == nil {
		return nil
	}
	return s.cfg.Pools.Away(name)
}

// poolOf is [lifecycle.Local.Pool].
func (s *shelf) poolOf(name string) string {
	if s.cfg.Pools == nil || s.cfg.Pools.Of(name) == volume.DefaultPool {
		return ""
	}
	return s.cfg.Pools.Of(name)
}

// PoolsChanged has the stores asked again for all that they have. It does not block.
func (c *Copier) PoolsChanged() {
	c.shelf.invalidate()
	c.Changed()
}

// Hold calls do while no action changes a volume's data, and no pod is admitted to it. do may move the data, and
// add a snapshot. Its record is kept up meanwhile: the lease of all pods may depend on that.
func (c *Copier) Hold(ctx context.Context, name string, do func() error) error {
	note := func(name string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.work.moving = name
	}
	return c.holding(ctx, func() error {
		note(name)
		defer note("")
		if err := errors.Join(c.journals.vacate(ctx, name), c.settle(name)); err != nil {
			return err
		}
		return do()
	}, name)
}

// settle is [ledger.Ledger.Settle]. It opens no store for a volume that does not need it.
func (c *Copier) settle(name string) error {
	book, err := c.shelf.ledger()
	if err == nil && book.Content().Implicit[name] {
		_, err = c.disk()
	}
	if err != nil {
		return err
	}
	return book.Settle(name)
}

// ClaimOf is the claim that some data of this peer has or had, as NAMESPACE/NAME; "": that is not known.
func (c *Copier) ClaimOf(name string) string {
	if _, s := c.lookup(name); s != nil {
		return s.Claim
	}
	if book, err := c.shelf.ledger(); err == nil { // else each plan says so
		return book.Content().Entries[name].About.Claim
	}
	return ""
}

// describePools is [Inventory.Pools], of a peer that has some data.
func (c *Copier) describePools(data map[string]Data) []inventory.Pool {
	all := c.cfg.Pools.Describe()
	for i, pool := range all {
		names, told := pool.Data, []string{}
		if pool.Fault == "" { // the index may name what has no data any more
			names = slices.DeleteFunc(slices.Collect(maps.Keys(data)), func(name string) bool { return c.cfg.Pools.Of(name) != pool.Name })
		}
		for _, name := range names {
			told = append(told, cmp.Or(c.ClaimOf(name), name))
		}
		slices.Sort(told)
		all[i].Data, all[i].WrittenDailyBy = told, map[string]int64{}
		for name, bytes := range pool.WrittenDailyBy {
			all[i].WrittenDailyBy[cmp.Or(c.ClaimOf(name), name)] += bytes
		}
		for j, name := range pool.Stalling {
			pool.Stalling[j] = cmp.Or(c.ClaimOf(name), name)
		}
		for j, m := range pool.Moves {
			pool.Moves[j].Claim = c.ClaimOf(m.Name)
		}
	}
	return all
}
