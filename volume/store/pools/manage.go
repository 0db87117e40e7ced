package pools

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/blockstat"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Add makes a directory a pool, or ends the removal of the pool that it is. If it has been a pool of that name before,
// its volumes are taken over; so a pool whose disk is mounted elsewhere gets its new directory.
func (s *Set) Add(name, dir string) error {
	s.managing.Lock()
	defer s.managing.Unlock()
	defer s.cfg.Changed()
	if err := volume.ValidPool(name); err != nil {
		return err
	}
	for _, d := range s.all() {
		switch {
		case d.name == name && d.dir == dir && d.id != "":
			if err := d.usable(); err != nil {
				return fmt.Errorf("%w. To replace its disk, first remove it with --force", err)
			}
			return s.change(func(x index) error { x.Pools[name] = entry{Dir: dir, ID: d.id}; return nil })
		case d.name == name && d.failure() != nil && newDisk(s.cfg, name, entry{Dir: dir, ID: d.id}).identify() == nil:
			if err := s.change(func(x index) error { x.Pools[name] = entry{Dir: dir, ID: d.id}; return nil }); err != nil {
				return err
			}
			return s.takeUp(name)
		case d.name == name:
			return fmt.Errorf("pool %s exists, in %s: choose another name. To replace its disk, then empty it into "+
				"the new pool with `rookery pools remove --to`, and run `rookery pools rename`", name, d.dir)
		case strings.HasPrefix(dir+"/", d.dir+"/") || strings.HasPrefix(d.dir, dir+"/"):
			return fmt.Errorf("%s overlaps with pool %s in %s: choose another directory", dir, d.name, d.dir)
		}
	}
	d := newDisk(s.cfg, name, entry{Dir: dir, ID: rand.Text()})
	if _, err := s.all()[0].open(false); err != nil || s.DefaultAway() != nil {
		return cmp.Or(err, s.DefaultAway())
	}
	found, err := d.claim()
	if err != nil {
		return err
	}
	s.rememberOwners(d)
	err = s.change(func(x index) error {
		x.Pools[name] = entry{Dir: dir, ID: d.id}
		for _, data := range found {
			switch home := s.home(data); {
			case home.id == "" && !home.has(data):
				x.Homes[data] = name
			case strings.HasPrefix(data, volume.ContentPrefix) && home.failure() == nil && home.has(data): // it never changes
				x.Strays[data] = name
			default:
				return fmt.Errorf("%s has data of the volume %s, which this peer also has in pool %s. Either may be the newer, so "+
					"nothing is changed. To go on with the disk's, delete that volume's claim (`rookery volumes -A` names it), "+
					"discard what `rookery volumes kept` then lists of it, add the pool again, and restore what is kept then. "+
					"To have both, add the disk to a peer that does not have that volume", dir, data, home.name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.takeUp(name)
}

// takeUp has a pool that is new to the index watched, and waits for its first check.
func (s *Set) takeUp(name string) error {
	select {
	case s.added <- struct{}{}:
	default:
	}
	return s.disk(name).usable()
}

// Rename gives a pool another name. Its data stays where it is, and so do the pods that use it.
func (s *Set) Rename(name, to string) error {
	s.managing.Lock()
	defer s.managing.Unlock()
	defer s.cfg.Changed()
	d := s.disk(name)
	switch {
	case d == nil:
		return noPool(name)
	case d.id == "":
		return errors.New("the default pool cannot be renamed")
	case s.disk(to) != nil:
		return fmt.Errorf("pool %s exists: first remove it, or choose another name", to)
	case s.Unsettled():
		return errors.New("a pool of this peer is being emptied: wait for that")
	}
	if err := errors.Join(volume.ValidPool(to), d.usable()); err != nil {
		return err
	}
	err := s.change(func(x index) error {
		x.Pools[to] = x.Pools[name]
		delete(x.Pools, name)
		for _, pools := range []map[string]string{x.Homes, x.Strays} {
			for data, pool := range pools {
				if pool == name {
					pools[data] = to
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(d.shut(), s.takeUp(to), s.disk(to).writeMarker())
}

// Remove has a pool emptied into another one by [Set.Pending], and then removed by [Set.Tidy].
func (s *Set) Remove(name, successor string) error {
	s.managing.Lock()
	defer s.managing.Unlock()
	defer s.cfg.Changed()
	d, err := s.removable(name)
	if err != nil {
		return err
	}
	if err := d.usable(); err != nil {
		return fmt.Errorf("%w. Bring it back, so that it can be emptied; --force gives its data up", err)
	}
	if err := d.checkNoneWithdrawn(); err != nil {
		return err
	}
	if name == successor {
		return fmt.Errorf("pool %s cannot be emptied into itself: name another one with --to", name)
	}
	if _, err := s.accepting(successor); err != nil {
		return err
	}
	return s.change(func(x index) error { x.Pools[name] = entry{d.dir, d.id, successor}; return nil })
}

// Abandon removes a pool whose disk cannot be used, and leaves that as it is. Its volumes are lost to this peer.
func (s *Set) Abandon(name string) error {
	s.managing.Lock()
	defer s.managing.Unlock()
	defer s.cfg.Changed()
	d, err := s.removable(name)
	if err != nil {
		return err
	}
	if !errors.Is(d.usable(), volume.ErrPoolAway) {
		return fmt.Errorf("the disk of pool %s works: leave out --force, so that its volumes are moved", name)
	}
	return s.change(func(x index) error {
		for data, pool := range x.Strays {
			if pool == volume.DefaultPool && x.Homes[data] == name { // it would pass for the volume
				return fmt.Errorf("what a move has left of %s is not deleted from the default pool yet: try again", data)
			}
		}
		delete(x.Pools, name)
		for _, pools := range []map[string]string{x.Homes, x.Strays} {
			maps.DeleteFunc(pools, func(_, pool string) bool { return pool == name })
		}
		return nil
	})
}

func (s *Set) removable(name string) (*disk, error) {
	for other, e := range s.current().Pools {
		if e.Successor == name && name != volume.DefaultPool && s.disk(name).failure() == nil {
			return nil, fmt.Errorf("pool %s is being emptied into pool %s: wait for that", other, name)
		}
	}
	switch d := s.disk(name); {
	case d == nil:
		return nil, noPool(name)
	case d.id == "":
		return nil, errors.New("the default pool is the data directory, and cannot be removed")
	default:
		return d, nil
	}
}

// dissolve removes a pool that has been emptied. Nothing in it is deleted unless its stores are empty.
func (s *Set) dissolve(d *disk) error {
	s.managing.Lock()
	defer s.managing.Unlock()
	x := s.current()
	if x.Pools[d.name].Successor == "" || len(x.in(d.name)) > 0 || slices.Contains(slices.Collect(maps.Values(x.Strays)), d.name) {
		return nil
	}
	left, err := d.volumes()
	if len(left) > 0 {
		err = fmt.Errorf("%s has data that is not this peer's, which is never deleted: move %s away", d.dir, strings.Join(left, ", "))
	}
	if err == nil {
		err = d.erase()
	}
	if err == nil {
		err = s.change(func(x index) error { delete(x.Pools, d.name); return nil })
	}
	if err != nil {
		return fmt.Errorf("remove pool %s: %w", d.name, err)
	}
	s.cfg.Changed()
	s.cfg.Log.Info("a pool is removed", "pool", d.name, "dir", d.dir)
	return d.unmark()
}

// States are those of all pools but the default one, as in [lifecycle.Pools]. It waits for their first check.
func (s *Set) States() map[string]string {
	states := map[string]string{}
	for _, d := range s.all()[1:] {
		switch {
		case d.await() != nil:
			states[d.name] = lifecycle.PoolFailed
		case s.current().Pools[d.name].Successor != "":
			states[d.name] = lifecycle.PoolLeaving
		default:
			states[d.name] = lifecycle.PoolReady
		}
	}
	return states
}

// List describes the pools, the default one first. Data has the names in the stores, but for the default pool.
func (s *Set) List() (all []inventory.Pool) {
	for _, d := range s.all() {
		x := s.current()
		p := inventory.Pool{Name: d.name, Dir: d.dir, Successor: x.Pools[d.name].Successor, Data: x.in(d.name), AnchorFault: d.anchorFault()}
		p.ContentsFault = d.contentsFault()
		if o := d.lastOutage(); o.lasts || time.Since(o.began) < 24*time.Hour {
			p.ReadOnly, p.TurnedReadOnly = o.lasts, o.began
		}
		if away, is := errors.AsType[awayError](d.failure()); is {
			p.Fault = away.cause.Error()
		} else if err := s.measure(d, &p); err != nil {
			s.cfg.Log.Warn("it is not known how full a pool is", "pool", d.name, "err", err)
		}
		p.Former = s.formerOwners(d, p.Fault == "")
		all = append(all, p)
	}
	return all
}

func (s *Set) measure(d *disk, p *inventory.Pool) (err error) {
	var fs unix.Statfs_t
	dir := d.dir
	if err = unix.Statfs(dir, &fs); errors.Is(err, unix.ENOENT) { // there has never been a volume
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &fs)
	}
	if err != nil {
		return err
	}
	p.Size, p.Used = int64(fs.Blocks)*int64(fs.Bsize), int64(fs.Blocks-fs.Bfree)*int64(fs.Bsize)
	p.Free = int64(fs.Bavail) * int64(fs.Bsize)
	p.Room, err = s.cfg.Room(d.replicatedDir())
	if err == nil {
		p.WrittenDaily, err = blockstat.Daily(dir)
	}
	if space := d.engine().Space; space != nil {
		p.Rationed = space.Rationed()
		if err := space.ResizeErr(); err != nil {
			p.ResizeFault = err.Error()
		}
	}
	if wear := d.engine().Wear; err == nil && wear != nil {
		p.WrittenDailyBy, err = wear.WrittenDaily()
	}
	quotas := d.engine().Quotas
	if err != nil || quotas == nil {
		return err
	}
	if p.Uncounted, err = quotas.Uncounted(); err != nil {
		return err
	}
	p.Stalling, err = quotas.Stalling()
	return err
}

// Unmount unmounts the images of the pools that the index in a directory names. No daemon may run.
func Unmount(dir string) error {
	x, err := readIndex(dir)
	for name, e := range x.Pools {
		err = errors.Join(err, newDisk(Config{}, name, e).release(0))
	}
	return err
}
