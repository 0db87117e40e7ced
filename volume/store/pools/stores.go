package pools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/rundigitalplatform/rookery/volume"
)

// place is the disk that has a volume's data. For one without any it chooses a pool, and notes that before anything is
// written. beside is the volume that it is cloned from; "": none. The caller calls done when it has written.
func (s *Set) place(name, beside string) (d *disk, done func(), err error) {
	if done, err = s.writers.enter(name); err != nil {
		return nil, nil, err
	}
	if d, err = s.choose(name, beside); err == nil && d != s.home(name) {
		err = s.change(func(x index) error {
			if _, there := x.Pools[d.name]; !there {
				return noPool(d.name)
			}
			if x.Homes[name] == "" { // else another call was faster
				x.Homes[name] = d.name
			}
			return nil
		})
	}
	if err != nil {
		done()
		return nil, nil, fmt.Errorf("volume %s: %w", name, err)
	}
	return s.home(name), done, nil
}

func (s *Set) choose(name, beside string) (*disk, error) {
	home := s.home(name)
	if home.id != "" {
		return home, home.usable()
	}
	pool, must := s.cfg.Wanted(name)
	if !must && beside != "" {
		pool = s.Of(beside) // where they share their blocks
	} else if !must && s.disk(pool) == nil {
		pool = home.name
	}
	if pool == home.name || home.has(name) {
		return home, home.failureOf(name)
	}
	if err := home.failure(); err != nil { // it may have the volume all the same
		return nil, err
	}
	if d := s.disk(pool); d != nil && !must {
		return d, d.usable()
	}
	return s.accepting(pool)
}

// remove deletes a volume by the store of its disk, and then its entry of the index.
func (s *Set) remove(name string, remove func(*disk) error) error {
	done, err := s.writers.enter(name)
	if err != nil {
		return err
	}
	defer done()
	d := s.home(name)
	if err := d.usable(); err != nil {
		return err
	}
	if err := remove(d); err != nil || d.id == "" || d.has(name) {
		return err
	}
	return s.change(func(x index) error { delete(x.Homes, name); return nil })
}

// list names the volumes of all pools that can be used.
func (s *Set) list(list func(*disk) ([]string, error)) (all []string, err error) {
	for _, d := range s.all() {
		var names []string
		if err = d.usable(); err == nil {
			names, err = list(d)
		}
		if err != nil && d.id == "" {
			return nil, err
		} else if err != nil && !errors.Is(err, volume.ErrPoolAway) { // else it would stop the volumes of all pools
			s.cfg.Log.Warn("the volumes of a pool are not listed", "pool", d.name, "err", err)
		}
		all = append(all, slices.DeleteFunc(names, func(name string) bool { return s.home(name) != d })...)
	}
	slices.Sort(all)
	return all, nil
}

// Room is how many bytes more the pool may have that has a replicated volume, or would get it.
func (s *Set) Room(name string) (int64, error) {
	d, err := s.choose(name, "")
	if err != nil {
		return 0, err
	}
	return s.cfg.Room(d.replicatedDir())
}

// Used tells whether any pool has a store of replicated volumes.
func (s *Set) Used() bool {
	all := s.all()
	_, err := os.Stat(all[0].replicatedDir())
	return err == nil || slices.ContainsFunc(all, func(d *disk) bool { return d.opened() != nil })
}

// Size is how many bytes a replicated volume or a snapshot has, shared ones included.
func (s *Set) Size(name string) (int64, error) { return replicated{set: s}.Used(name) }

// Local is the store of the local volumes of all pools. It is a [volume.Meter].
func (s *Set) Local() volume.Store { return local{s} }

type local struct{ set *Set }

func (l local) Create(ctx context.Context, name string, size int64) error {
	d, done, err := l.set.place(name, "")
	if err != nil {
		return err
	}
	defer done()
	return d.local.Create(ctx, name, size)
}

func (l local) Path(name string) (string, error) {
	d := l.set.home(name)
	if err := d.usableLocally(); err != nil {
		return "", err
	}
	return d.local.Path(name)
}

func (l local) Used(name string) (int64, error) {
	d := l.set.home(name)
	if err := d.usableLocally(); err != nil {
		return 0, err
	}
	return d.local.Used(name)
}

func (l local) Remove(ctx context.Context, name string) error {
	return l.set.remove(name, func(d *disk) error {
		if err := d.local.Remove(ctx, name); err != nil || d.id == "" {
			return err
		}
		return syncDisk(d.dir) // before the index forgets it
	})
}

func (l local) List() ([]string, error) {
	return l.set.list(func(d *disk) ([]string, error) { return d.local.List() })
}

// replicated is the [Store] of all pools.
type replicated struct{ set *Set }

// at is the store that has a volume, if any has.
func (r replicated) at(name string) (Store, error) {
	d := r.set.home(name)
	store := d.opened() // before the fault is read, which is set before the store is closed
	if err := d.usable(); err != nil {
		return nil, err
	}
	if store != nil {
		return store, nil
	}
	if store, err := d.open(false); store != nil || err != nil {
		return store, err
	}
	return r.set.all()[0].open(true) // the pool has only local volumes, and this store has none of them either
}

// ask calls a method of the store that has a volume.
func ask[T any](r replicated, name string, method func(Store, string) (T, error)) (none T, err error) {
	store, err := r.at(name)
	if err != nil {
		return none, err
	}
	return method(store, name)
}

// use calls do with the store that has a volume, which is not moved meanwhile.
func (r replicated) use(name string, do func(Store) error) error {
	done, err := r.set.writers.enter(name)
	if err != nil {
		return err
	}
	defer done()
	store, err := r.at(name)
	if err != nil {
		return err
	}
	return do(store)
}

// put is use for what may give a volume its first data.
func (r replicated) put(name, beside string, do func(Store) error) error {
	d, done, err := r.set.place(name, beside)
	if err != nil {
		return err
	}
	defer done()
	store, err := d.open(true)
	if err != nil {
		return fmt.Errorf("pool %s: %w", d.name, err)
	} else if d.hasWithdrawn(name) {
		return errWithdrawn
	}
	return do(store)
}

func (r replicated) Path(name string) (string, error)       { return ask(r, name, Store.Path) }
func (r replicated) Used(name string) (int64, error)        { return ask(r, name, Store.Used) }
func (r replicated) Part(name string) (*volume.Part, error) { return ask(r, name, Store.Part) }
func (r replicated) Close() error                           { return r.set.all()[0].shut() }

func (r replicated) Snapshots(name string) ([]volume.Snapshot, error) {
	return ask(r, name, Store.Snapshots)
}

func (r replicated) Find(name, id string) (string, error) {
	return ask(r, name, func(s Store, name string) (string, error) { return s.Find(name, id) })
}

func (r replicated) Snapshot(ctx context.Context, name string) (volume.Snapshot, error) {
	return ask(r, name, func(s Store, name string) (volume.Snapshot, error) { return s.Snapshot(ctx, name) })
}

func (r replicated) List() ([]string, error) {
	return r.set.list(func(d *disk) ([]string, error) {
		if store := d.opened(); store != nil {
			return store.List()
		}
		return nil, nil
	})
}

func (r replicated) Remove(ctx context.Context, name string) error {
	return r.set.remove(name, func(d *disk) error {
		if store := d.opened(); store != nil {
			return store.Remove(ctx, name)
		}
		return d.failure()
	})
}

func (r replicated) Create(ctx context.Context, name string, size int64) error {
	return r.put(name, "", func(s Store) error { return s.Create(ctx, name, size) })
}

func (r replicated) Receive(ctx context.Context, name string, in io.Reader) (got volume.Snapshot, err error) {
	err = r.put(name, "", func(s Store) error { got, err = s.Receive(ctx, name, in); return err })
	return got, err
}

// Clone copies the data if the two volumes are in different pools.
func (r replicated) Clone(ctx context.Context, name, from, id string) error {
	return r.use(from, func(source Store) error {
		if _, err := source.Find(from, id); err != nil {
			return err
		}
		return r.put(name, from, func(target Store) error {
			if target == source {
				return target.Clone(ctx, name, from, id)
			}
			if _, err := target.Find(name, id); err == nil {
				return nil
			}
			return pipe(ctx, source, target, from, name, id, "")
		})
	})
}

func (r replicated) Send(ctx context.Context, name, id, base string, w io.Writer) error {
	return r.use(name, func(s Store) error { return s.Send(ctx, name, id, base, w) })
}

func (r replicated) SendRest(ctx context.Context, name string, part volume.Part, w io.Writer, skipped func(int)) error {
	return r.use(name, func(s Store) error { return s.SendRest(ctx, name, part, w, skipped) })
}

func (r replicated) Restore(ctx context.Context, name, id string) error {
	return r.use(name, func(s Store) error { return s.Restore(ctx, name, id) })
}

func (r replicated) Retire(ctx context.Context, name string) error {
	return r.use(name, func(s Store) error { return s.Retire(ctx, name) })
}

func (r replicated) Forget(ctx context.Context, name, id string) error {
	return r.use(name, func(s Store) error { return s.Forget(ctx, name, id) })
}

func (r replicated) DropParts(name string) error {
	return r.use(name, func(s Store) error { return s.DropParts(name) })
}
