package pools

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// Found lists the volumes and copies that the tables of this peer's pools name, and those of the other pools on its
// disks. Only the data with one of some names is read, for its time. It changes nothing.
func (s *Set) Found(disks Disks, measured []string) (all folder.Findings) {
	strangers, unread := s.strangers(disks)
	for _, d := range s.all()[1:] {
		if d.failure() == nil {
			data, err := d.found(measured)
			all.Data, unread = append(all.Data, data...), append(unread, err)
		}
	}
	for _, p := range strangers {
		data, err := p.found(measured, disks.Overlay)
		all.Data, unread = append(all.Data, data...), append(unread, err)
	}
	for _, err := range unread {
		if err != nil {
			all.Unread = append(all.Unread, err.Error())
		}
	}
	return all
}

func (d *disk) found(measured []string) ([]folder.Found, error) {
	all, err := offered(d.dir)
	if errors.Is(err, fs.ErrNotExist) { // `volumes kept` lists its data
		return nil, nil
	}
	all = slices.DeleteFunc(all, func(f folder.Found) bool { return !d.has(f.Name) }) // the table lags
	measure(all, measured, func() ([]Data, error) { return list(d.local, d.opened()) })
	return all, err
}

func (p stranger) found(measured []string, overlay func() (string, error)) ([]folder.Found, error) {
	all, err := offered(p.dir)
	busy := p.inUse()
	switch tableless := errors.Is(err, fs.ErrNotExist); {
	case tableless && (busy != nil || p.id == ""):
		return nil, nil
	case tableless:
		return nil, fmt.Errorf("%s has a pool of an earlier version, which does not say whose its volumes are. After "+
			"`rookery pools add %s PEER %[1]s`, `rookery volumes kept` lists them", p.dir, p.name)
	}
	if obstacle := cmp.Or(busy, p.obstacle); obstacle != nil {
		for i := range all {
			all[i].Refused, all[i].InUse = obstacle.Error(), busy != nil
		}
		return all, err
	}
	var pool *Reader
	measure(all, measured, func() ([]Data, error) {
		pool = Read(p.dir, overlay)
		return pool.Data, errors.Join(append(pool.Faults, pool.Doubt)...)
	})
	if pool != nil {
		err = errors.Join(err, p.close(pool))
	}
	return all, err
}

// close waits until the kernel has detached the image, which would else count as another peer's use.
func (p stranger) close(pool *Reader) error {
	err := pool.Close()
	for began := time.Now(); err == nil && p.inUse() != nil && time.Since(began) < closePatience; {
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

// offered returns the entries with the last data that a claim has had, of a table that root has written. If some have
// no known claim, it returns the others and an error.
func offered(dir string) (all []folder.Found, _ error) {
	table, err := rootsTable(dir)
	for _, v := range table.Volumes {
		switch {
		case !isCurrent(v):
		case v.Claim != "":
			all = append(all, folder.Found{
				Dir: dir, Name: v.Name, Namespace: v.Namespace, Claim: v.Claim, Source: v.Source, Path: v.Path, File: v.File,
				Copy: !v.Files,
			})
			if v.Withdrawn {
				refusePartial(&all[len(all)-1])
			}
		case v.Orphaned():
			err = fmt.Errorf("the pool in %s has data of unknown claims: `rookery volumes kept` lists it once the pool is added", dir)
		}
	}
	return all, err
}

func refusePartial(f *folder.Found) {
	f.Partial, f.Refused = true, fmt.Sprintf("its release was interrupted, so the pool has only a part of it. `rookery pools "+
		"extract %s --to DIRECTORY` gets the whole folder. Rename the present one, and put that in its place", alias.Quote(f.Dir))
}

func rootsTable(dir string) (none contents.Pool, _ error) {
	if err := onlyRoots(filepath.Join(dir, contents.File), 0); err != nil {
		return none, fmt.Errorf("the pool in %s is not read: %w", dir, err)
	}
	return contents.Read(dir)
}

// measure gives the entries with some names their time, or refuses them. It calls read only if there are any.
func measure(all []folder.Found, names []string, read func() ([]Data, error)) {
	wanted := func(f folder.Found) bool { return slices.Contains(names, f.Name) }
	if !slices.ContainsFunc(all, wanted) {
		return
	}
	stored, unread := read()
	for i := range all {
		if f := &all[i]; wanted(*f) {
			if err := cmp.Or(unread, lastChange(f, stored)); err != nil {
				f.Refused = fmt.Sprintf("it cannot be read: %v. `rookery pools extract %s` gets what is left of it", err, f.Dir)
			}
		}
	}
}

func lastChange(f *folder.Found, stored []Data) error {
	i := slices.IndexFunc(stored, func(d Data) bool { return d.Name == f.Name })
	if i < 0 {
		return errors.New("only the pool's table has it")
	} else if stored[i].Err != nil {
		return stored[i].Err
	} else if stored[i].Withdrawn { // the table lags, and `rookery down --folders` writes none
		refusePartial(f)
		return nil
	}
	span, err := folder.SpanOf(stored[i].Dir)
	f.Copy, f.Changed = !stored[i].Files, span.Last
	return err
}

// Adopt adds the pool that [Set.Found] has found in a directory, unless the peer has it. If another pool has its name,
// it gets a free one.
func (s *Set) Adopt(dir string, disks Disks) error {
	for _, d := range s.all()[1:] {
		if d.dir == dir {
			return d.usable()
		}
	}
	all, _ := s.strangers(disks) // the user was told of the disks that cannot be read
	i := slices.IndexFunc(all, func(p stranger) bool { return p.dir == dir })
	if i < 0 {
		return fmt.Errorf("%s has no pool any more: mount its disk", dir)
	}
	p := all[i]
	if err := cmp.Or(p.inUse(), p.obstacle); err != nil {
		return fmt.Errorf("the pool in %s is left alone: %w", dir, err)
	}
	if s.disk(p.name) != nil {
		p.name = s.nameFor(p.name)
		if err := (&disk{dir: dir, name: p.name, id: p.id}).writeMarker(); err != nil {
			return fmt.Errorf("rename the pool in %s: %w", dir, err)
		}
	}
	return s.Add(p.name, dir)
}

// rememberOwners keeps the names in the table of a pool that is being added, so that its data is never shown without.
func (s *Set) rememberOwners(d *disk) {
	table, err := rootsTable(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.cfg.Log.Warn("the data in a pool has no names", "pool", d.name, "err", err)
	}
	for _, v := range table.Volumes {
		if v.Claim != "" {
			s.orphans.byName.Store(v.Name, v)
		}
	}
}

// formerOwners is [inventory.Pool.Former]. It touches the disk only if that works.
func (s *Set) formerOwners(d *disk, works bool) map[string]inventory.Former {
	all := map[string]inventory.Former{}
	for _, entry := range s.orphans.byName.Range {
		v := entry.(contents.Volume)
		if s.home(v.Name) != d {
			continue
		}
		former := inventory.Former{Alias: v.Alias(), Path: v.Path, Current: isCurrent(v)}
		if store := d.opened(); works && store != nil {
			if snapshots, _ := store.Snapshots(v.Name); len(snapshots) > 0 { // without any, the time is not known
				former.At = snapshots[len(snapshots)-1].Taken
			}
			former.Partial = d.hasWithdrawn(v.Name)
		}
		all[v.Name] = former
	}
	return all
}

// isCurrent tells the last data that a claim has had from its restore points, and from what was set aside.
func isCurrent(v contents.Volume) bool {
	return v.Role != contents.Snapshot && (v.Role != contents.Kept || v.Orphaned())
}
