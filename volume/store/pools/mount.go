package pools

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/freezeorder"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// folderPrefix begins the name of a pool's directory that was made for the live folders on its disk.
const folderPrefix = ".rookery-volumes-"

// MountsOutside is [btrfs.Config.Outside] for a store's directory. It holds among the user's own files, or `find` and
// `chown -R` would meet each file in its folder, its volume and each snapshot. A pool that may have a named volume is
// exempt, since a backup of the disk finds its files nowhere else.
func MountsOutside(dir string) bool {
	if !strings.HasPrefix(filepath.Base(filepath.Dir(dir)), folderPrefix) {
		return false
	}
	table, err := contents.Read(filepath.Dir(dir))
	if err != nil {
		_, err := os.Stat(filepath.Join(dir, "pool.img"))
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(table.Volumes, func(v contents.Volume) bool {
		return v.Role == contents.Primary && !v.Local && v.Path == ""
	})
}

// Detach is for a machine that powers off, after [Set.Run]. It unmounts the images that are not mounted on their own
// disks, because systemd does not know that those have to go first.
func (s *Set) Detach() (failed error) {
	for _, d := range s.all() {
		failed = errors.Join(failed, d.unmountOutside(unix.MNT_DETACH))
	}
	return failed
}

// release closes the store and unmounts its image, so that the disk below can be unmounted.
func (d *disk) release(flags int) error {
	if err := d.shut(); err != nil {
		return err
	}
	return errors.Join(d.unmountOutside(flags), unmount(btrfs.Inside(d.replicatedDir()), flags))
}

func (d *disk) unmountOutside(flags int) error {
	top := btrfs.Outside(d.replicatedDir())
	if _, err := os.Lstat(top); err != nil {
		return nil
	}
	if err := unmount(top, flags); err != nil {
		return err
	}
	_ = os.Remove(top) // else it goes at the next boot
	return nil
}

// unmount unmounts the image at top, if there is one.
func unmount(top string, flags int) error {
	if flags&unix.MNT_DETACH == 0 { // else the anchor goes along, and its disk may not answer
		if err := freezeorder.Release(top); err != nil {
			return err
		}
	}
	err := unix.Unmount(top, flags|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w; `fuser -vm %[1]s` shows who uses it", top, err)
	}
	return nil
}
