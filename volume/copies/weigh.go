package copies

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// worthAsking is the least number of bytes for which a peer is asked beforehand. It takes less even out of its
// headroom: that may be the round that deletes files.
const worthAsking = 4 << 20

// askForRoom returns an error if a peer has no room for all heads of a transfer.
func (s *sender) askForRoom(ctx context.Context, t *transfer, peer string) error {
	var needs []need
	var total int64
	for name, head := range t.heads {
		n, err := s.need(ctx, route{name, peer}, head.Snapshot)
		if err != nil {
			return err
		}
		needs, total = append(needs, n), total+n.Bytes
	}
	if total < worthAsking {
		return nil
	}
	return s.remote.call(ctx, peer, "admit", needs, new(struct{}))
}

// need estimates what a snapshot adds on a peer. What cannot be measured counts as nothing: the peer still stops a
// stream that does not fit.
func (s *sender) need(ctx context.Context, to route, id string) (need, error) {
	n := need{Volume: to.volume}
	from, err := s.expectedBase(ctx, to, id)
	if err != nil || from.id == id {
		return n, err
	}
	if n.Whole = from.id == ""; n.Whole {
		n.Bytes = s.used(to.volume)
	} else if n.Bytes, err = s.added(ctx, base{to.volume, id}, from); err != nil {
		s.cfg.Log.Debug("it is not known how large a difference is", "volume", to.volume, "err", err)
	}
	return n, nil
}

// expectedBase is the snapshot that send will build on. In a routine round the peer is not asked.
func (s *sender) expectedBase(ctx context.Context, to route, id string) (base, error) {
	d, err := s.disk()
	if err != nil {
		return base{}, err
	}
	ours, err := d.Store.Snapshots(to.volume)
	last := s.last(to)
	if err != nil || last.half == "" && has(ours, last.id) {
		return base{to.volume, last.id}, err
	}
	theirs, err := s.remote.snapshots(ctx, to.peer, to.volume)
	if err != nil || has(theirs, id) {
		return base{to.volume, id}, err
	}
	if shared := common(ours, theirs, ""); shared != "" {
		return base{to.volume, shared}, nil
	}
	return s.history.nearest(ctx, to, id)
}

func has(all []volume.Snapshot, id string) bool {
	return slices.ContainsFunc(all, func(s volume.Snapshot) bool { return s.ID == id })
}

// added is how many bytes a snapshot has that its base lacks. Btrfs knows that within a volume. Else it is by how much
// the snapshot is larger.
func (s *sender) added(ctx context.Context, snapshot, from base) (int64, error) {
	if space := s.shelf.engine(snapshot.volume).Space; space != nil && from.volume == snapshot.volume {
		return space.Added(ctx, snapshot.volume, snapshot.id, from.id)
	}
	before, err := s.sizes.of(s.shelf, from)
	if err != nil {
		return 0, err
	}
	if !s.shelf.engine(snapshot.volume).Walks {
		return max(s.used(snapshot.volume)-before, 0), nil
	}
	now, err := s.sizes.of(s.shelf, snapshot)
	return max(now-before, 0), err
}

// sizes remembers how large snapshots are, so that the files of each are looked at once.
type sizes struct {
	mu   sync.Mutex
	byID map[string]measured
}

type measured struct {
	bytes int64
	asked time.Time
}

// sizeLife is for how long a size is remembered that nobody asks for: some rounds of a slow store.
const sizeLife = 10 * time.Minute

func (z *sizes) of(s *shelf, snapshot base) (int64, error) {
	z.mu.Lock()
	size, known := z.byID[snapshot.id]
	z.mu.Unlock()
	if !known {
		dir, err := s.snapshotPath(snapshot.volume, snapshot.id)
		if err != nil {
			return 0, err
		}
		if size.bytes, err = beneath.Allocated(dir); err != nil {
			return 0, err
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	maps.DeleteFunc(z.byID, func(_ string, m measured) bool { return time.Since(m.asked) > sizeLife })
	z.byID[snapshot.id] = measured{size.bytes, time.Now()}
	return size.bytes, nil
}
