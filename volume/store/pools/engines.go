package pools

import (
	"fmt"

	"github.com/rundigitalplatform/rookery/volume/store/engine"
)

// Replicated opens the default pool's store, and returns one for the replicated volumes of all pools. That is an
// [engine.Set].
func (s *Set) Replicated() (Store, error) {
	if err := s.DefaultAway(); err != nil {
		return nil, err
	}
	if _, err := s.all()[0].open(true); err != nil {
		return nil, err
	}
	return replicated{s}, nil
}

// Engine is that of the pool which has a volume; the zero value while its store is not open.
func (s *Set) Engine(name string) engine.Engine { return s.home(name).engine() }

// Sync commits the pool of a volume, so that [Set.Room] counts all that was written.
func (s *Set) Sync(name string) error { return s.Engine(name).Sync() }

func (d *disk) engine() engine.Engine { return engine.Of(d.opened()) }

// Engine implements engine.Set. Calls about a volume go through r, because it may move, or its pool fail.
func (r replicated) Engine(name string) engine.Engine {
	e := r.set.Engine(name)
	e.Meter, e.Finder, e.Parts, e.Closer = r, r, r, nil
	if e.Checksums != nil {
		e.Checksums = gatedChecksums{e.Checksums, r}
	}
	return e
}

// Engines implements engine.Set.
func (r replicated) Engines() (all []engine.Engine) {
	for _, d := range r.set.all() {
		if e := d.engine(); d.failure() == nil {
			all = append(all, e)
		}
	}
	return all
}

// gatedChecksums amends no volume while it is moved.
type gatedChecksums struct {
	engine.Checksums
	stores replicated
}

func (g gatedChecksums) Amend(name, id string, mend func(dir string) error) error {
	return g.stores.use(name, func(store Store) error {
		if sums := engine.Of(store).Checksums; sums != nil {
			return sums.Amend(name, id, mend)
		}
		return fmt.Errorf("pool %s has no btrfs", g.stores.set.Of(name))
	})
}
