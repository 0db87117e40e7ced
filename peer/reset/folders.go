package reset

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/folders"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// ReleaseFolders makes the machine's live folders ordinary ones, with the newest data that can be reached in any pool,
// and says so on cfg.Out. A folder whose data cannot be reached stays live, and is an error. The pods have to have ended.
// Idempotent.
func ReleaseFolders(ctx context.Context, cfg Config) error {
	dir, err := cfg.dir()
	if err != nil {
		return err
	}
	local := &pools.Offline{Dir: filepath.Join(dir, "volumes"), Open: cfg.openStore, Log: cfg.Log}
	all := folders.Offline{Machine: folder.Machine(cfg.DataDir), Program: cfg.Mount, Local: local.Newest, Out: cfg.Out}
	all.Withdrawal, all.DiscardSnapshots = local.Withdrawal, cfg.DiscardSnapshots
	return errors.Join(all.Release(ctx), cfg.endJournals(ctx), local.Close())
}

// openStore implements [pools.Offline.Open]. It makes no new pool in the place of one whose image is missing.
func (cfg Config) openStore(dir string) (pools.Store, error) {
	if plain.Used(dir) {
		return plain.Open(plain.Config{Dir: dir})
	}
	var on unix.Statfs_t
	if err := unix.Statfs(filepath.Join(dir, "pool"), &on); err != nil || uint32(on.Type) != unix.BTRFS_SUPER_MAGIC {
		if _, err := os.Stat(filepath.Join(dir, "pool.img")); err != nil {
			return nil, err
		}
	}
	return btrfs.Open(btrfs.Config{Dir: dir, Log: cfg.Log})
}
