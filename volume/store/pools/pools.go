// Package pools spreads the volumes of one peer over its disks. A pool is a directory with a marker file, and has the
// same stores as the default pool in the data directory. A [Set] presents all of them as one store of each kind.
//
// An index in the data directory says which pool has each volume. So a volume whose disk is not there is
// [volume.ErrPoolAway], never absent, and a move takes effect by one write of the index. Package volumes decides when.
package pools

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Store keeps the replicated volumes of one pool.
type Store interface {
	volume.GroupSnapshotter
	volume.Meter
	engine.Finder
	engine.Parts
}

// Config is what a [Set] needs; all of it but Ledger is required.
type Config struct {
	Dir  string                          // of the default pool
	Open func(dir string) (Store, error) // makes the store if there is none
	Room func(dir string) (int64, error) // for a store's directory, which need not exist
	// JournalRoom is as Room, for a directory of journals.
	JournalRoom func(dir string) (int64, error)
	// Wanted is the pool that some data asks for; "": none. must: it is that of a PersistentVolume.
	Wanted func(name string) (pool string, must bool)
	Freeze shelf.Freeze
	// Changed is called when a pool comes, goes, fails or recovers. It must not block.
	Changed func()
	Log     *slog.Logger
	// Ledger is asked every few seconds, and touches no disk. nil: pools get no table of contents.
	Ledger func() (l contents.Ledger, known bool)
}

// index is what is kept in the data directory. Its maps are never changed in place.
type index struct {
	Pools map[string]entry  `json:"pools"`
	Homes map[string]string `json:"homes"` // pools by volume, but for the default one
	// Strays are the pools, by volume, that have a second copy because a move is not over. That one does not count.
	Strays map[string]string `json:"strays"`
}

type entry struct {
	Dir       string `json:"dir"`
	ID        string `json:"id"`
	Successor string `json:"successor,omitempty"` // the pool into which it is being emptied
}

func (x index) home(name string) string { return cmp.Or(x.Homes[name], volume.DefaultPool) }

// in names the volumes of a pool other than the default one.
func (x index) in(pool string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(x.Homes)), func(name string) bool { return x.Homes[name] != pool })
}

func indexFile(dir string) string { return filepath.Join(dir, "pools.json") }

func readIndex(dir string) (x index, err error) {
	data, err := os.ReadFile(indexFile(dir))
	if err == nil {
		err = json.Unmarshal(data, &x)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return x, fmt.Errorf("read %s: %w. Move it away, and add the pools again with `rookery pools add`", indexFile(dir), err)
	}
	return x, nil
}

// Set is the pools of a peer. Its methods may be called concurrently.
type Set struct {
	cfg     Config
	added   chan struct{}
	readers gate // of files
	writers gate // what changes or sends data through the stores
	orphans orphans

	managing sync.Mutex // held while a pool is added or removed
	changing sync.Mutex // held while the index is saved
	mu       sync.Mutex
	index    index
	disks    map[string]*disk
}

// New reads the index. No pool but the default one can be used before [Set.Run].
func New(cfg Config) (*Set, error) {
	x, err := readIndex(cfg.Dir)
	s := &Set{cfg: cfg, index: x, added: make(chan struct{}, 1), disks: map[string]*disk{}}
	s.disks[volume.DefaultPool] = newDisk(cfg, volume.DefaultPool, entry{Dir: cfg.Dir})
	for name, e := range x.Pools {
		s.disks[name] = newDisk(cfg, name, e)
	}
	return s, err
}

// Run watches the disks of the pools until ctx ends. Then it ends what their stores do by themselves.
func (s *Set) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	for {
		for _, d := range s.all() {
			d.watched.Do(func() {
				watching.Go(func() { d.watch(ctx) })
				watching.Go(func() { (&describer{set: s, disk: d}).run(ctx) })
			})
		}
		select {
		case <-ctx.Done():
			s.closeStores()
			return nil
		case <-s.added:
		}
	}
}

// closePatience is for a few commits. A daemon that restarts has to be back before its lease ends.
const closePatience = 2 * time.Second

// closeStores prepares the pools for the time without a daemon. Their stores stay in place, so nobody opens them again.
func (s *Set) closeStores() {
	ctx, closed := context.WithTimeout(context.Background(), closePatience)
	var closing sync.WaitGroup
	for _, e := range (replicated{set: s}).Engines() {
		if e.Closer != nil {
			closing.Go(func() {
				if err := e.Closer.Close(); err != nil {
					s.cfg.Log.Warn("a pool is not closed", "err", err)
				}
			})
		}
	}
	go func() {
		defer closed()
		closing.Wait()
	}()
	if <-ctx.Done(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.cfg.Log.Info("a pool is not closed in time, and is shrunk after the daemon has ended")
	}
}

// all are the disks: the default one, then the others by name.
func (s *Set) all() []*disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := []*disk{s.disks[volume.DefaultPool]}
	for _, name := range slices.Sorted(maps.Keys(s.index.Pools)) {
		all = append(all, s.disks[name])
	}
	return all
}

// disk is that of a pool; nil: there is none.
func (s *Set) disk(pool string) *disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disks[pool]
}

func (s *Set) current() index {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index
}

// change saves a changed index, unless edit fails.
func (s *Set) change(edit func(x index) error) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	was, x := s.current(), index{map[string]entry{}, map[string]string{}, map[string]string{}}
	maps.Copy(x.Pools, was.Pools)
	maps.Copy(x.Homes, was.Homes)
	maps.Copy(x.Strays, was.Strays)
	if err := edit(x); err != nil {
		return err
	}
	maps.DeleteFunc(x.Homes, func(_, pool string) bool { return pool == volume.DefaultPool })
	data, err := json.Marshal(x)
	if err == nil {
		err = errors.Join(os.MkdirAll(s.cfg.Dir, 0o700), durable.Replace(indexFile(s.cfg.Dir), data))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", indexFile(s.cfg.Dir), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index = x
	for name, e := range was.Pools {
		if x.Pools[name].Dir != e.Dir {
			close(s.disks[name].removed)
			delete(s.disks, name)
		}
	}
	for name, e := range x.Pools {
		if s.disks[name] == nil {
			s.disks[name] = newDisk(s.cfg, name, e)
		}
	}
	return nil
}

func noPool(name string) error {
	return fmt.Errorf("the peer has no pool %s: `rookery pools` lists them, and `rookery pools add` adds one", name)
}

// accepting is the disk of a pool that takes new data.
func (s *Set) accepting(pool string) (*disk, error) {
	switch d := s.disk(pool); {
	case d == nil:
		return nil, noPool(pool)
	case s.current().Pools[pool].Successor != "":
		return nil, fmt.Errorf("pool %s is being removed", pool)
	default:
		return d, d.usable()
	}
}

// Of names the pool that has a volume's data, if there is any.
func (s *Set) Of(name string) string { return s.current().home(name) }

// Away says why the pool of a volume cannot be used; nil: it can, as far as is known. It touches no disk.
func (s *Set) Away(name string) error { return s.home(name).failureOf(name) }

// home is the disk that has a volume's data, if there is any.
func (s *Set) home(name string) *disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disks[s.index.home(name)]
}

// DefaultAway is [Set.Away] for the replicated volumes of the default pool.
func (s *Set) DefaultAway() error { return s.disk(volume.DefaultPool).failure() }
