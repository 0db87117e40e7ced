package fileops

import (
	"cmp"
	"fmt"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/btrfs"
)

// Admit refuses a Put that cannot succeed, without reading its Body. dir is the top of a volume. It reserves nothing,
// so [Write] may still fail.
func Admit(dir string, r Request) error {
	old, err := Describe(dir, r.Path)
	if err := cmp.Or(err, r.check(old)); err != nil {
		return err
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return err
	}
	growth := r.Size - old.Size
	lack := growth - int64(disk.Bfree)*int64(disk.Bsize) // with a project quota, that is the volume's
	// What btrfs calls free ignores its quotas, and that its image grows.
	if uint32(disk.Type) == unix.BTRFS_SUPER_MAGIC {
		lack, err = btrfs.Excess(dir, growth)
	}
	if err == nil && lack > 0 {
		err = fmt.Errorf("%w: the volume lacks %s for this file: delete files, or make the volume larger",
			unix.ENOSPC, units.BytesSize(float64(lack)))
	}
	return err
}
