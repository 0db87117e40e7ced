package images

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/internal/host/system"
)

const (
	// copyMargin is the percent of the disk that copies leave free beyond where images are collected or pods evicted.
	copyMargin = 2
	// copyMarginCap is the most that this comes to, in bytes.
	copyMarginCap = 1 << 30
	// holdCopies is for how long none is made after some had to go: what was short may not be bytes, but inodes.
	holdCopies = time.Hour
)

// fits says whether a copy leaves the disk clear of eviction, and of collection unless it takes a hundredth of the room
// at most: a large disk that is mostly full has much left. While it is loaded it is there twice.
func (p Policy) fits(d Disk, evictAt, size int64) bool {
	left := d.Free - 2*size - min(d.Total*copyMargin/100, copyMarginCap)
	collectAt := d.Total * int64(100-p.High) / 100
	if p.capped {
		collectAt = min(collectAt, collectBelow)
	}
	return left >= evictAt && (left >= collectAt || size <= (left-evictAt)/100)
}

// room is nil if a copy of so many bytes may be made.
func (m *Manager) room(size int64) error {
	disk, err := m.cfg.Disk()
	if err != nil {
		return fmt.Errorf("measure the disk: %w", err)
	}
	evictAt := int64(0)
	if m.cfg.EvictAt != nil {
		evictAt = m.cfg.EvictAt(disk.Total)
	}
	m.mu.Lock()
	held := time.Now().Before(m.held)
	m.mu.Unlock()
	if held || !m.cfg.Policy.fits(disk, evictAt, size) {
		return ErrNoRoom
	}
	return nil
}

// whileItFits returns a reader that fails when the disk has no space to unpack the part of the archive that was read.
// The engine reports only a broken upload then, so refuse gets the reason. A disk that cannot be measured is left to the
// engine.
func (m *Manager) whileItFits(archive io.Reader, refuse func(error)) io.Reader {
	return system.Checked(archive, func(read int64) error {
		disk, unknown := m.cfg.Disk()
		spare := system.Space{Size: disk.Total, Free: disk.Free}.Spare()
		if unknown != nil || read <= spare {
			return nil
		}
		err := fmt.Errorf("%w: the archive unpacks to at least %s, and the disk with the images has %s to spare; "+
			"free space there", ErrNoRoom, units.BytesSize(float64(read)), units.BytesSize(float64(spare)))
		refuse(err)
		return err
	})
}

// ReclaimCopies removes what [Manager.Reclaim] has just spared for the pods of other peers. It is the last thing to
// try before a pod is evicted.
func (m *Manager) ReclaimCopies(ctx context.Context) (freed int64, err error) {
	spared := m.spared()
	if len(spared) == 0 {
		return 0, nil
	}
	named, all := m.cfg.Named(), m.List()
	m.mu.Lock()
	order := m.candidates(all, named, time.Now().Add(m.cfg.Policy.MinAge)) // none is too young for this
	m.mu.Unlock()
	freed, err = m.removeOf(ctx, order, math.MaxInt64, func(c candidate) bool { return names(spared, &c.Image) })
	if freed > 0 {
		m.mu.Lock()
		m.held = time.Now().Add(holdCopies)
		m.mu.Unlock()
	}
	return freed, err
}
