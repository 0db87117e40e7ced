package pools

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	probe "github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
)

// Btrfs makes itself read-only when a commit fails, as on a full disk below a sparse image. Only a new mount ends that,
// and the kernel gives one only when nobody has the old one. So the pool counts as away, which ends its pods, and is
// opened again until that works. This is the only fault that the default pool can have.

var errReadOnly = errors.New("btrfs has made it read-only, as it does after a write to a full disk")

// outage is the last time that a pool's image was read-only.
type outage struct {
	began time.Time
	lasts bool
	local []string // the volumes of the default pool that are not in its image, and so go on
}

// imageReadOnly tells whether btrfs refuses the writes that its disk would take.
func (d *disk) imageReadOnly() bool {
	var top unix.Statfs_t
	if !d.refused.Load() && (unix.Statfs(d.top(), &top) != nil || top.Flags&unix.ST_RDONLY == 0) {
		return false
	}
	image := filepath.Join(d.replicatedDir(), "pool.img")
	_, missing := os.Stat(image)
	return missing == nil && probe.Probe("", func() []probe.Place { return []probe.Place{{Path: image}} }).Check().Cause == ""
}

// beginOutage notes that the image is read-only, and returns that as a fault.
func (d *disk) beginOutage() error {
	d.refused.Store(false) // the next attempt to open it tells
	local, err := d.local.List()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.outage.lasts {
		d.outage = outage{began: time.Now(), lasts: true}
	}
	if d.id == "" {
		d.outage.local = local
	}
	return errors.Join(errReadOnly, err)
}

// checkDefault is [disk.check] for the default pool. Other faults of its disk are those of the peer.
func (d *disk) checkDefault() error {
	switch {
	case d.imageReadOnly():
		return d.fail(d.beginOutage())
	case d.failure() == nil:
		return nil
	}
	return d.reopen()
}

// reopen opens the store, if the pool has one.
func (d *disk) reopen() error {
	_, err := d.open(false)
	if errors.Is(err, unix.EROFS) && d.imageReadOnly() {
		return d.fail(d.beginOutage())
	}
	return err
}

// failureOf is [disk.failure] for the data of one volume.
func (d *disk) failureOf(name string) error {
	if err := d.failure(); err != nil && !slices.Contains(d.lastOutage().local, name) {
		return err
	}
	return nil
}

// usableLocally is [disk.usable] for local volumes.
func (d *disk) usableLocally() error {
	if d.id == "" {
		return nil
	}
	return d.usable()
}

func (d *disk) lastOutage() outage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.outage
}
