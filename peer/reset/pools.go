package reset

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// leavePools deletes those of the peer's pools that are among [Config.DeletePools], and names the others.
func (cfg Config) leavePools(dataDir string, mounts []*mountinfo.Info) error {
	dirs, err := pools.Dirs(filepath.Join(dataDir, "volumes"))
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		if dir := dirs[name]; slices.Contains(cfg.DeletePools, dir) {
			err = errors.Join(err, deletePool(dir, mounts))
		} else {
			cfg.tellPool(name, dir)
		}
	}
	return err
}

// TellPools says on cfg.Out which data stays in which of the peer's pools, and how to get at it without the peer.
func TellPools(cfg Config) {
	volumes := filepath.Join(cfg.DataDir, "volumes")
	dirs, err := pools.Dirs(volumes)
	if err != nil {
		cfg.Log.Warn("it is not known which pools this machine has", "err", err)
	}
	if _, err := os.Stat(volumes); err == nil {
		dirs[volume.DefaultPool] = volumes
	}
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		cfg.tellPool(name, dirs[name])
	}
}

func (cfg Config) tellPool(name, dir string) {
	table, err := contents.Read(dir) // it fails without the disk, and for a pool of an earlier version
	if cfg.Out == nil || err == nil && len(table.Volumes) == 0 {
		return
	}
	fmt.Fprintf(cfg.Out, "The volumes of the pool %s stay in %s.\n", name, dir)
	for _, v := range table.Volumes {
		if v.Role != contents.Snapshot {
			fmt.Fprintf(cfg.Out, "  %s\n", v)
		}
	}
	fmt.Fprintf(cfg.Out, "`rookery pools extract %s` gets their files", alias.Quote(dir))
	if err == nil {
		fmt.Fprint(cfg.Out, "; the README there says how without Rookery")
	}
	fmt.Fprintln(cfg.Out, ".")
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
