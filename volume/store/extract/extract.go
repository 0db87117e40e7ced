// Package extract gets the files of volumes back from a disk alone, without a daemon, a cluster or a key. It only reads
// the pools. `rookery pools extract` calls it.
package extract

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Disk is the pools at one path, open.
type Disk struct {
	Pools []*pools.Reader
	// Nearby are further pools, which are opened only if they are named: see [pools.Find].
	Nearby []string
	Items  []*Item // sorted by alias
}

// Item is the data of one volume in one pool.
type Item struct {
	contents.Volume
	Pool   string `json:"pool"`   // its directory
	Target string `json:"target"` // the relative path that its files get
	// AsOf is when its snapshot was taken, or else when its files or its journal last changed.
	// It and Bytes are set by [Item.Measure].
	AsOf  time.Time `json:"asOf,omitzero"`
	Bytes int64     `json:"bytes"`
	Fault string    `json:"fault,omitempty"` // why it cannot be read

	changes         *journal.Changes // nil: there are none
	dir, beginnings string           // see [pools.Reader.Halves]
	doubt           error            // why a copy would not be whole
}

// Open opens the pools that [pools.Find] finds at a path. overlay is that of [pools.Read]. The caller closes the disk.
func Open(path string, overlay func() (program string, err error)) (*Disk, error) {
	dirs, nearby, err := pools.Find(path)
	if err != nil {
		return nil, err
	}
	d := &Disk{Nearby: nearby, Items: []*Item{}}
	for _, dir := range dirs {
		pool := pools.Read(dir, overlay)
		pool.AddJournals(dirs) // the default pool has the journal of a group that is in several pools
		d.add(pool)
	}
	d.arrange()
	return d, nil
}

func (d *Disk) add(pool *pools.Reader) {
	d.Pools = append(d.Pools, pool)
	for _, data := range pool.Data {
		item := &Item{Volume: data.Volume, Pool: pool.Dir, AsOf: data.Taken, dir: data.Dir, changes: data.Changes}
		if data.Err != nil {
			item.Fault = data.Err.Error()
		}
		if data.Withdrawn {
			item.dir, item.beginnings, item.doubt = pool.Halves(data)
		}
		if !data.Local {
			item.doubt = cmp.Or(item.doubt, pool.Doubt)
		}
		d.Items = append(d.Items, item)
	}
}

// arrange sorts the items, and gives each its target.
func (d *Disk) arrange() {
	slices.SortStableFunc(d.Items, func(a, b *Item) int {
		return cmp.Or(cmp.Compare(a.Alias(), b.Alias()), cmp.Compare(a.Name, b.Name))
	})
	volumes := make([]contents.Volume, len(d.Items))
	for i, item := range d.Items {
		volumes[i] = item.Volume
	}
	for i, target := range contents.Targets(volumes) {
		d.Items[i].Target = target
	}
}

// Close closes the pools.
func (d *Disk) Close() (err error) {
	for _, pool := range d.Pools {
		err = errors.Join(err, pool.Close())
	}
	return err
}

// Select returns the items that some words name, or all without words. A word is a project, an alias, a folder's path,
// a target or a name in the store. Restore points count only with points, or if their target or name is given.
func (d *Disk) Select(words []string, points bool) ([]*Item, error) {
	for _, word := range words {
		if !slices.ContainsFunc(d.Items, func(item *Item) bool { return item.is(word, points) }) {
			return nil, fmt.Errorf("the disk has no volume %q: leave out the names to list all", word)
		}
	}
	return slices.DeleteFunc(slices.Clone(d.Items), func(item *Item) bool {
		if len(words) == 0 {
			return item.Role == contents.Snapshot && !points
		}
		return !slices.ContainsFunc(words, func(word string) bool { return item.is(word, points) })
	}), nil
}

func (item *Item) is(word string, points bool) bool {
	names := []string{item.Name, item.Target}
	if item.Role != contents.Snapshot || points {
		names = append(names, item.Namespace, item.Alias(), item.Namespace+"/"+item.Claim, item.Path)
	}
	return word != "" && slices.Contains(names, word)
}

// Measure looks at every file. Those that cannot be read count for nothing, and are reported when they are copied.
func (item *Item) Measure(ctx context.Context) error {
	item.Bytes = 0
	for _, path := range []string{item.dir, item.beginnings} {
		if item.Fault != "" || path == "" {
			break
		}
		if err := item.measure(ctx, path); err != nil && ctx.Err() == nil {
			item.Fault = err.Error()
		}
	}
	if item.changes != nil && item.Fault == "" {
		// A damaged journal is reported when it is replayed, after the snapshot has been copied.
		if bytes, last, err := item.changes.Measure(ctx); err == nil {
			item.Bytes, item.AsOf = item.Bytes+bytes, last
		}
	}
	return ctx.Err()
}

func (item *Item) measure(ctx context.Context, path string) error {
	dir, err := beneath.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	var size size
	err = dir.WalkPast("", func(_ string, _ int, stat *unix.Stat_t) error {
		size.add(stat)
		if changed := time.Unix(stat.Ctim.Unix()); item.Files && changed.After(item.AsOf) {
			item.AsOf = changed
		}
		return ctx.Err()
	}, func(string, error) error { return ctx.Err() })
	item.Bytes += size.bytes
	return err
}

// size counts the room that files take, and each of them once.
type size struct {
	bytes  int64
	linked map[[2]uint64]bool // by device and inode
}

// add returns the bytes that a file has added.
func (s *size) add(stat *unix.Stat_t) int64 {
	const block = 4096 // what the smallest file takes on most file systems
	if id := [2]uint64{stat.Dev, stat.Ino}; stat.Nlink > 1 {
		if s.linked[id] {
			return 0
		} else if s.linked == nil {
			s.linked = map[[2]uint64]bool{}
		}
		s.linked[id] = true
	}
	bytes := max(stat.Blocks*512, block)
	s.bytes += bytes
	return bytes
}
