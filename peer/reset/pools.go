package reset

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/internal/objects/folder"
	"github.com/rundigitalplatform/rookery/internal/volume/pools"
	"github.com/rundigitalplatform/rookery/volume/btrfs"
)

// leavePools deletes those of the peer's pools that are among [Config.DeletePools], and names the others.
func (cfg Config) leavePools(dataDir string, mounts []*mountinfo.Info) error {
	dirs, err := pools.Dirs(filepath.Join(dataDir, "volumes"))
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		if dir := dirs[name]; slices.Contains(cfg.DeletePools, dir) {
			err = errors.Join(err, deletePool(dir, mounts))
		} else if cfg.Out != nil {
			fmt.Fprintf(cfg.Out, "The volumes of the pool %s stay in %s.\n", name, dir)
		}
	}
	return err
}

func deletePool(dir string, mounts []*mountinfo.Info) error {
	for _, m := range mounts {
		if folder.Contains(dir, m.Mountpoint) { // its files would be deleted
			return fmt.Errorf("delete the pool in %s: %s is still mounted", dir, m.Mountpoint)
		}
	}
	err := btrfs.Clean(filepath.Join(dir, "replicated"))
	if err == nil {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		return fmt.Errorf("delete the pool in %s: %w", dir, err)
	}
	return nil
}
