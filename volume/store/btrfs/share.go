package btrfs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"
)

// When a pool is about to be full, each volume gets a limit, its share: what it has, and most of the room that is
// left, but no more than its size. The one that fills the pool reaches that alone, and the others have the rest.

const (
	// A pool whose room has halved within about fallTime, to less than fallRoom, gets shares early: setting them takes
	// seconds, in which a fast writer would fill it.
	fallTime, fallRoom = time.Minute, 4 << 30
	// shareEvery is how often shares follow the room, and new volumes get one.
	shareEvery = 5 * time.Second
)

// lastRoom is how much of a pool's capacity one volume cannot take. It is small enough for checkpoints, kept data and
// copies to make room first.
func lastRoom(capacity int64) int64 { return min(max(capacity/20/growUnit, 4), 16) * growUnit }

// sharer decides when volumes have shares.
type sharer struct {
	peak          int64 // the room of late
	looked, began time.Time
	low           bool // the pool is nearly full
	job           job

	// The job has these while it runs.
	lifted bool        // no volume has a share
	renew  bool        // their shares are not those of a nearly full pool. A restart must not give out the rest again
	failed bool        // the last time
	final  atomic.Bool // all that can be done for a nearly full pool is done
}

// look begins to set or lift shares, if that is due. It returns how many bytes are to be held back from all writers
// until the shares hold.
func (s *sharer) look(ctx context.Context, store *Store, now time.Time, room, capacity int64) (held int64) {
	last, was := lastRoom(capacity), s.low
	s.peak = max(room, s.peak-int64(float64(s.peak-room)*min(now.Sub(s.looked).Seconds()/fallTime.Seconds(), 1)))
	if s.looked, s.low = now, room < 2*last || was && room < 3*last; s.low != was {
		s.began = time.Time{}
	}
	low, wanted := s.low, s.low || room < min(s.peak/2, fallRoom)
	if !s.job.running() && (wanted || !s.lifted) && now.Sub(s.began) >= shareEvery {
		s.began = now
		s.job.start(func() { s.apply(ctx, store, capacity, wanted, low) })
	}
	if low && s.final.Load() {
		return 0
	}
	return last
}

func (s *sharer) apply(ctx context.Context, store *Store, capacity int64, wanted, low bool) {
	var shared bool
	var err error
	if s.renew = s.renew || !low; wanted {
		shared, err = store.share(ctx, capacity, s.renew)
	} else {
		err = store.liftShares()
	}
	if s.lifted = !wanted && err == nil; errors.Is(err, errCounting) {
		return
	}
	if err != nil && !s.failed {
		store.log.Error("the last room of the pool is not divided among its volumes", "pool", store.top, "err", err)
	}
	s.failed, s.renew = err != nil, s.renew && (!low || err != nil)
	s.final.Store(low)
	store.rationed.Store(low && shared)
}

// Rationed is whether the pool is so full that volumes are held to a share of the rest. It does not block.
func (s *Store) Rationed() bool { return s.rationed.Load() }

var errCounting = errors.New("btrfs is counting what is in the volumes")

// share gives one to the volumes that have none, and with renew to all. capacity is the data that the pool can hold in
// all. shared: they have shares.
func (s *Store) share(ctx context.Context, capacity int64, renew bool) (shared bool, err error) {
	ids, err := s.rivals()
	if err != nil {
		return false, err
	}
	if len(ids) == 0 {
		return false, s.liftShares()
	}
	set := func(top *os.File) error {
		has, err := quotas(top)
		ids = slices.DeleteFunc(ids, func(id uint64) bool { return has[id].shared && !renew })
		if err != nil || len(ids) == 0 {
			return err
		}
		return s.setShares(top, ids, has, capacity)
	}
	err = s.withQuotas(ctx, func() error { return at(s.top, set) })
	return err == nil, err
}

func (s *Store) setShares(top *os.File, ids []uint64, has map[uint64]quota, capacity int64) error {
	if err := s.Sync(); err != nil { // the counts are those of the last commit
		return err
	}
	if lost, err := recount(top); err != nil || lost {
		return cmp.Or(err, errCounting)
	}
	used, unread := readCounter(s.gauge.data.used)
	counts, err := groups(top)
	if err := errors.Join(unread, err); err != nil {
		return err
	}
	room := capacity - used
	for _, id := range ids {
		size := uint64(has[id].size)
		bytes := min(uint64(counts[id]+max(room-lastRoom(capacity), room/2, growUnit)), cmp.Or(size, noLimit))
		args := limitArgs{id: id, flags: limitRefers | limitNote | limitSize, refers: bytes, note: bytes, size: size}
		err = errors.Join(err, ioctl(top, ioGroupLimit, &args))
	}
	return err
}

// rivals are the subvolumes that pods can write to. There are none if one is alone, or if quotas would stall writers.
func (s *Store) rivals() (ids []uint64, err error) {
	names, err := s.List()
	for _, name := range names {
		if bytes, err := s.metadataOf(name); err == nil && bytes >= s.stalling {
			return nil, nil
		}
		if info, err := subvolume(filepath.Join(s.top, name, files)); err == nil {
			ids = append(ids, info.id)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if len(ids) < 2 {
		return nil, err
	}
	return ids, err
}

func (s *Store) liftShares() error {
	s.switching.Lock()
	defer s.switching.Unlock()
	return at(s.top, func(top *os.File) error {
		has, err := quotas(top)
		for id, q := range has {
			if q.shared {
				err = errors.Join(err, limit(top, id, q.size))
			}
		}
		return err
	})
}

// quota is what a subvolume's limit stands for.
type quota struct {
	size   int64 // of its volume; 0: none
	shared bool  // the limit is a share
}

// quotas are those of the subvolumes with a limit. A share is repeated in its note, and has the size beside it.
func quotas(f *os.File) (map[uint64]quota, error) {
	all := map[uint64]quota{}
	return all, searchQuotas(f, groupLimit, func(group uint64, data []byte) {
		field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(data[8*i:])) }
		switch flags, refers, note, size := field(0), field(1), field(3), field(4); {
		case flags&limitRefers == 0:
		case refers == note:
			all[group] = quota{size, true}
		default:
			all[group] = quota{size: refers}
		}
	})
}

// sizeOf is the size of a subvolume, whether or not it has a share.
func sizeOf(f *os.File, id uint64) (int64, error) {
	all, err := quotas(f)
	return all[id].size, err
}
