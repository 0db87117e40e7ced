package fileops

import (
	"cmp"
	"fmt"
	"os"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// Admit refuses a Put that cannot succeed, without reading its Body. dir is the top of a volume. room is how many bytes
// its pool can take if that is a btrfs image, which grows; else it may be 0. Admit reserves nothing, so [Write] may
// still fail.
func Admit(dir string, r Request, room int64) error {
	old, err := Describe(dir, r.Path)
	if err := cmp.Or(err, r.check(old)); err != nil {
		return err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return err
	}
	const inVolume = "the volume lacks %s for this file: delete files, or make the volume larger"
	growth := r.Size - old.Size
	if uint32(disk.Type) != unix.BTRFS_SUPER_MAGIC {
		return lacking(inVolume, growth-int64(disk.Bfree)*int64(disk.Bsize)) // with a project quota, that is the volume's
	}
	excess, err := btrfs.Excess(dir, growth) // what btrfs calls free ignores its quotas
	if err := cmp.Or(err, lacking(inVolume, excess)); err != nil || growth <= room {
		return err
	}
	top, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	err = cmp.Or(unix.Syncfs(int(top.Fd())), unix.Statfs(dir, &disk)) // deleted files count until the next commit
	const inPool = "the volume's pool lacks %s for this file: delete files or snapshots, or move the volume"
	return cmp.Or(err, lacking(inPool, growth-max(room, int64(disk.Bavail)*int64(disk.Bsize))))
}

// lacking returns ENOSPC with a message about so many bytes; nil if none are lacking.
func lacking(format string, bytes int64) error {
	if bytes <= 0 {
		return nil
	}
	return fmt.Errorf("%w: "+format, unix.ENOSPC, units.BytesSize(float64(bytes)))
}
