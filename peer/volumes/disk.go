package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/freeze"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Pools are the stores that a machine has for replicated volumes. [Btrfs] has the contracts.
type Pools interface {
	OpenPool(btrfs.Config) (pools.Store, error)
	Room(dir string, reserve int64) (int64, error)
}

// Btrfs are the [Pools] of this machine.
type Btrfs struct{}

// OpenPool is [btrfs.Open].
func (Btrfs) OpenPool(cfg btrfs.Config) (pools.Store, error) { return btrfs.Open(cfg) }

// Room is [btrfs.Room].
func (Btrfs) Room(dir string, reserve int64) (int64, error) { return btrfs.Room(dir, reserve) }

// leastReserve caps the hundredth of a disk that volumes always leave free.
const leastReserve = 256 << 20

// reserveOf is how much of a directory's disk volumes leave free: a ninth more than that at which pods
// are stopped, and at least a hundredth of the disk or [leastReserve].
func reserveOf(machine system.System, dir string, settings eviction.Settings) (int64, error) {
	thresholds, err := settings.Thresholds()
	if err != nil {
		return 0, err
	}
	disk, err := machine.Space(dir)
	if err != nil {
		return 0, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	reserve := min(disk.Size/100, leastReserve)
	for _, t := range thresholds {
		if t.Signal == eviction.NodeFSAvailable || t.Signal == eviction.ImageFSAvailable {
			reserve = max(reserve, t.StopsAt(disk.Size)/9*10)
		}
	}
	return reserve, nil
}

// stateReserve is more than a peer needs free on the disk of its state, to lead and to vote.
const stateReserve = 192 << 20

// journalShare caps the tenth of a disk that volumes leave to the journals of replicas. A journal lies beside its pool's image,
// and the image reserves up to all that volumes may take, however little data it has.
const journalShare = 256 << 20

// reserve is how much of a directory's disk volumes leave free: [Volumes.floor], and the share of journals.
func (v *Volumes) reserve(dir string) (int64, error) {
	floor, err := v.floor(dir)
	disk, unread := v.cfg.System.Space(dir)
	return floor + min(disk.Size/10, journalShare), cmp.Or(err, unread)
}

// floor is how much journals leave free too: [reserveOf], but at least [stateReserve] on the disk of the data directory.
func (v *Volumes) floor(dir string) (int64, error) {
	reserve, err := reserveOf(v.cfg.System, dir, v.cfg.Eviction)
	if err != nil {
		return 0, err
	}
	var here, data unix.Stat_t
	if err := errors.Join(unix.Stat(dir, &here), unix.Stat(filepath.Dir(v.cfg.Dir), &data)); err != nil {
		return 0, fmt.Errorf("compare the disk of %s with that of the data directory: %w", dir, err)
	}
	if here.Dev == data.Dev {
		reserve = max(reserve, stateReserve)
	}
	return reserve, nil
}

// Room is how many bytes more the volumes of each kind may have on this machine.
func (v *Volumes) Room() (map[string]int64, error) {
	replicated, err := v.roomOf(filepath.Join(v.cfg.Dir, "replicated"))
	local, localErr := v.roomOf(filepath.Join(v.cfg.Dir, "local"))
	return map[string]int64{volume.KindReplicated: replicated, volume.KindLocal: local}, errors.Join(err, localErr)
}

// existing returns a directory, or the nearest one above it that exists. The data directory does.
func existing(dir string) (string, error) {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
		dir = filepath.Dir(dir)
	}
}

// journalRoom returns how many more bytes the journals in a directory may take.
func (v *Volumes) journalRoom(dir string) (int64, error) {
	dir, err := existing(dir)
	if err != nil {
		return 0, err
	}
	floor, err := v.floor(dir)
	disk, unread := v.cfg.System.Space(dir)
	return max(disk.Free-floor, 0), cmp.Or(err, unread)
}

// roomOf returns how many more bytes the volumes in a directory may take, whether the machine has had any or not.
func (v *Volumes) roomOf(dir string) (int64, error) {
	dir, err := existing(dir)
	if err != nil {
		return 0, err
	}
	reserve, err := v.reserve(dir)
	if err != nil {
		return 0, err
	}
	return v.cfg.Pools.Room(dir, reserve)
}

// uploadRoom implements mounts.Config. The image of the default pool cannot grow into what an upload takes of its disk.
func (v *Volumes) uploadRoom(name string, spooled int64) (int64, error) {
	dir := filepath.Join(v.cfg.Dir, "replicated")
	var spool, pool unix.Stat_t
	if err := errors.Join(unix.Stat(v.cfg.Dir, &spool), unix.Stat(dir, &pool)); err != nil {
		return 0, fmt.Errorf("look at %s: %w", dir, err)
	}
	if v.pools.Of(name) != volume.DefaultPool || spool.Dev != pool.Dev {
		return v.pools.Room(name)
	}
	reserve, err := v.reserve(dir)
	if err != nil {
		return 0, err
	}
	return v.cfg.Pools.Room(dir, reserve+spooled)
}

// openReplicated opens the store that a pool has. If it has none it gets one: on btrfs where that can be had.
func (v *Volumes) openReplicated(dir string) (pools.Store, error) {
	if _, err := v.freezer(); err != nil {
		return nil, err
	}
	if !plain.Used(dir) {
		if err := os.MkdirAll(dir, 0o700); err != nil { // it may be on a disk of its own
			return nil, err
		}
		reserve, err := v.reserve(dir)
		if err != nil {
			return nil, err
		}
		store, err := v.cfg.Pools.OpenPool(btrfs.Config{
			Dir: dir, Outside: pools.MountsOutside(dir), Log: v.log, Reserve: reserve, Freeze: v.freeze, Settle: v.cfg.SettlePool,
		})
		if !errors.Is(err, btrfs.ErrUnsupported) {
			return store, err
		}
		v.log.Warn("replicated volumes are kept in plain directories here from now on, and copied every few minutes", "err",
			err)
	}
	return plain.Open(plain.Config{Dir: dir, Freeze: v.Files.Guard(v.freeze)})
}

// freezer returns what freezes this peer's pods. The first call thaws those that an earlier daemon has left frozen.
func (v *Volumes) freezer() (_ *freeze.Pods, err error) {
	v.frozenMu.Lock()
	defer v.frozenMu.Unlock()
	if v.frozen != nil {
		return v.frozen, nil
	}
	file, former := filepath.Join(v.cfg.Dir, "frozen"), filepath.Join(v.cfg.Dir, "replicated", "frozen") // of 0.5.0
	if data, err := os.ReadFile(former); err == nil {                                                    // it may be on another disk
		if err := errors.Join(os.WriteFile(file, data, 0o600), os.Remove(former)); err != nil {
			return nil, fmt.Errorf("move the list of frozen pods: %w", err)
		}
	}
	v.frozen, err = freeze.Open(freeze.Config{
		File: file, Volumes: v.Survey.PVs, Sandboxes: v.cfg.Agent.Sandboxes, Freezer: v.cfg.Freezer, Paused: v.cfg.Paused,
	})
	return v.frozen, err
}

// freeze holds the pods and the mounts of a volume still, for the copier and the store.
func (v *Volumes) freeze(ctx context.Context, name string) (thaw func() error, any bool, err error) {
	pods, err := v.freezer()
	if err != nil {
		return nil, false, err
	}
	return v.Mounts.Freeze(pods.Freeze)(ctx, name)
}

// Opened is the store of a volume's kind, nil if that is not open yet, and whether it walks the files to tell their
// size.
func (v *Volumes) Opened(pv *v1.PersistentVolume) (store volume.Store, walks bool) {
	if volume.Kind(pv) == volume.KindReplicated {
		store, _ = v.Copier.Opened()
		return store, v.pools.Engine(volume.Name(pv)).Walks
	}
	return v.pools.Local(), true
}

// DefaultPoolErr is why the default pool's replicated volumes cannot be used; nil: they can. It touches no disk.
func (v *Volumes) DefaultPoolErr() error { return v.pools.DefaultAway() }
