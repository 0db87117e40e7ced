package btrfs

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// smallTree is bytes of metadata that are read within milliseconds: about 1,500 files.
	smallTree = 1 << 20
	// restPerTree is how long a reading lasts for each smallTree. From memory, that is far below 1 % of a core.
	restPerTree = 10 * time.Second
	// readPatience is how long callers wait for a reading that is larger. It goes on without them.
	readPatience = time.Second
)

// meter measures volumes in a pool without quota groups, by reading their trees. It opens none of their files, and
// reads nothing of a volume that has not changed.
type meter struct {
	ctx context.Context // ends the readings
	top string

	mu       sync.Mutex
	readings map[string]*reading // by volume
	running  sync.WaitGroup
}

// tree is a subvolume at its last commit.
type tree struct {
	id, changed uint64
	size        int64 // of its metadata
}

// reading is one measurement of a volume.
type reading struct {
	trees  []tree
	pool   tally // when it began
	before int64 // the result of the reading before
	bytes  atomic.Int64
	done   chan struct{}
	err    error // once done
}

func (r *reading) metadata() (bytes int64) {
	for _, t := range r.trees {
		bytes += t.size
	}
	return bytes
}

func (r *reading) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// outdated is whether a reading that has ended is to give way to the next.
func (r *reading) outdated(next *reading) bool {
	rest := time.Duration(min(r.metadata(), next.metadata())/smallTree) * restPerTree
	return r.err != nil ||
		!slices.Equal(r.trees, next.trees) && (next.pool.at.Sub(r.pool.at) >= rest || r.pool.outdated(next.pool))
}

// used is the data and metadata of a volume's trees, in a pool that has so many bytes of data. During a long reading
// it is the last result, or what was found so far if that is more.
func (m *meter) used(name string, trees []tree, pool int64) (int64, error) {
	r, err := m.current(name, &reading{trees: trees, pool: tally{pool, time.Now()}, done: make(chan struct{})})
	if err != nil {
		return 0, err
	}
	var late <-chan time.Time
	if r.metadata() > smallTree && !r.ended() {
		late = time.After(readPatience - time.Since(r.pool.at))
	}
	select {
	case <-r.done:
		return r.bytes.Load(), r.err
	case <-late:
		return max(r.before, r.bytes.Load()), nil
	}
}

// current returns a volume's last reading, or begins the next.
func (m *meter) current(name string, next *reading) (*reading, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last := m.readings[name]; last != nil {
		if !last.ended() || !last.outdated(next) {
			return last, nil
		}
		next.before = last.bytes.Load()
	}
	if m.ctx.Err() != nil {
		return nil, errors.New("its pool is closed")
	}
	m.readings[name] = next
	m.running.Go(func() {
		defer close(next.done)
		next.err = at(m.top, func(f *os.File) error { return next.read(m.ctx, f) })
	})
	return next, nil
}

func (m *meter) forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.readings, name)
}

// wait returns when nothing is read any more. The context has ended.
func (m *meter) wait() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running.Wait()
}

func (r *reading) read(ctx context.Context, f *os.File) error {
	r.bytes.Store(r.metadata())
	for _, t := range r.trees {
		if err := eachExtent(ctx, f, t.id, 0, func(_ uint64, bytes int64) { r.bytes.Add(bytes) }); err != nil {
			return err
		}
	}
	return nil
}

// eachExtent tells of the data of a subvolume's files, and in which transaction it was written. It may leave out what
// is older than since.
func eachExtent(ctx context.Context, f *os.File, id, since uint64, each func(written uint64, bytes int64)) error {
	return eachExtentUpTo(ctx, f, id, since, preallocatedExtent, each)
}

// The kinds of extents that have blocks of their own.
const regularExtent, preallocatedExtent = 1, 2

// eachExtentUpTo is eachExtent without the kinds after one.
func eachExtentUpTo(
	ctx context.Context, f *os.File, id, since uint64, last byte, each func(written uint64, bytes int64),
) error {
	const kind, address, length = 20, 21, 45 // in struct btrfs_file_extent_item
	return searchSince(ctx, f, id, since, key{}, key{object: ^uint64(0)}, func(k key, item []byte) {
		if k.kind == fileExtent && len(item) >= length+8 && item[kind] >= regularExtent && item[kind] <= last &&
			binary.LittleEndian.Uint64(item[address:]) != 0 { // else it is in the metadata, or a hole
			each(binary.LittleEndian.Uint64(item), int64(binary.LittleEndian.Uint64(item[length:])))
		}
	})
}
