// Package seal makes each access to a path fail, for root too. A seal is a FUSE mount without a server, so it needs no
// process. Unmounting removes it.
package seal

import (
	"fmt"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Type is that of a seal in the table of mounts.
const Type = "fuse.rookery-not-live"

// Point is a path whose own data is outdated.
type Point struct {
	Path   string // absolute, without symlinks
	Source string // of the seal, and of the mount with the current data
	Marker string // a name that the directory must have; "": the path is a file
}

// Seal does nothing if [Point.IsMounted]. The error is fs.ErrNotExist if the path or its marker is missing.
func (p Point) Seal() error {
	mounted, err := p.IsMounted()
	if err == nil && !mounted {
		err = p.mount()
	}
	if err != nil {
		return fmt.Errorf("keep programs from reading the outdated %s: %w", p.Path, err)
	}
	return nil
}

// IsMounted tells whether the point's source or its seal is mounted at its path.
func (p Point) IsMounted() (bool, error) {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return m.Mountpoint != p.Path || m.Source != p.Source, false
	})
	return len(mounts) > 0, err
}

func (p Point) mount() error {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	target, err := unix.Openat2(unix.AT_FDCWD, p.Path, how)
	if err != nil {
		return err
	}
	defer unix.Close(target)
	kind := unix.S_IFREG
	if p.Marker != "" {
		kind, err = unix.S_IFDIR, unix.Fstatat(target, p.Marker, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return err
	}
	return Mount("/dev/fuse", p.Source, fmt.Sprint("/proc/self/fd/", target), kind)
}

// Mount seals a target of the kind S_IFDIR or S_IFREG, and follows symlinks. fuse is a path to /dev/fuse.
func Mount(fuse, source, target string, kind int) error {
	device, err := unix.Open(fuse, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %v", err) // not wrapped: it is not the path that is missing
	}
	defer unix.Close(device)
	return unix.Mount(source, target, Type, unix.MS_NOSUID|unix.MS_NODEV,
		fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0,allow_other", device, kind))
}
