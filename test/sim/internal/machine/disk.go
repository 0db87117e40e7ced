package machine

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/test/sim/internal/syncs"
)

// diskSize is that of an SD card, of which half is free at first.
const diskSize = 64 << 30

// Disk is a machine's only one. Its room is pretended: a full disk is reported as full, and still takes writes.
type Disk struct {
	dir        string
	full       atomic.Bool
	poolBroken atomic.Bool
	snapshots  atomic.Int32 // that are being taken. No program runs meanwhile, so they are of one moment
	synced     syncs.Copies

	syncing sync.Mutex
	written map[string]fs.FileInfo // by path, as of the last [Disk.Sync]
}

func newDisk(dir string, synced syncs.Copies) (*Disk, error) {
	d := &Disk{dir: dir, synced: synced}
	return d, os.MkdirAll(d.DataDir(), 0o700)
}

// DataDir is the peer's data directory.
func (d *Disk) DataDir() string { return filepath.Join(d.dir, "data") }

// SetFull has another program take all room, or give it back.
func (d *Disk) SetFull(full bool) { d.full.Store(full) }

func (d *Disk) space() system.Space {
	if d.full.Load() {
		return system.Space{Size: diskSize}
	}
	return system.Space{Size: diskSize, Free: diskSize / 2}
}

// disksOf implements peer.Disks.
type disksOf struct {
	*Disk
	process *Process
}

func (d disksOf) Room(_ string, reserve int64) (int64, error) {
	return max(d.space().Free-reserve, 0), nil
}

func (d disksOf) Probe(of string, places func() []disk.Place) fitness.Probe {
	return fitness.Probe{
		Ability: fitness.Disk, Hangs: fitness.Finding{Cause: "the disk with " + of + " does not answer", Patience: time.Minute},
		Check: func() fitness.Finding {
			if !d.full.Load() {
				return fitness.Finding{}
			}
			for _, p := range places() {
				if _, err := os.Stat(p.Path); err == nil && p.Grows {
					return disk.Full(of)
				}
			}
			return fitness.Finding{}
		},
	}
}

// CheckDataDir finds nothing: the disk does not turn read-only, and gossip tells that it is full.
func (disksOf) CheckDataDir(string) check.Finding { return check.Finding{Level: check.OK} }
