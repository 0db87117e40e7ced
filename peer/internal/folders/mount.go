package folders

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/folder"
	"github.com/rundigitalplatform/rookery/volume/beneath"
)

// mount is a folder's volume as the [keeper] has it: staged in the run directory, from where it is bound onto the folder.
// It implements [volumeSide], and asks the file system nothing: that may take seconds to fail.
type mount struct {
	record  *record
	machine folder.Machine
	stage   func() error // idempotent
}

// source is that in the table of mounts.
func (m mount) source() string {
	return folder.SourcePrefix + m.record.Namespace + "/" + m.record.Claim
}

func (m mount) dir() string { return filepath.Join(m.machine.RunDir(), m.record.key()) }

func (m mount) open() (*os.File, error) {
	if err := m.stage(); err != nil {
		return nil, err
	}
	fd, err := unix.Open(m.dir(), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open its volume: %w", err)
	}
	return os.NewFile(uintptr(fd), m.dir()), nil
}

// points has the minor device number of each mount of the volume, by its path.
func (m mount) points() (map[string]int, error) {
	all, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return i.Source != m.source() || i.Root != "/", false
	})
	points := map[string]int{}
	for _, info := range all {
		points[info.Mountpoint] = info.Minor
	}
	return points, err
}

func (m mount) bind() error {
	if err := m.stage(); err != nil {
		return err
	}
	points, err := m.points()
	if minor, bound := points[m.record.Path]; err != nil || bound && minor == points[m.dir()] {
		return err
	}
	if err := m.unbind(); err != nil { // that of a keeper that has died
		return err
	}
	parent, err := openParent(m.record.Path)
	if err != nil {
		return err
	}
	defer parent.Close()
	tree, err := unix.OpenTree(unix.AT_FDCWD, m.dir(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err == nil {
		defer unix.Close(tree)
		err = unix.MoveMount(tree, "", fd(parent), filepath.Base(m.record.Path), unix.MOVE_MOUNT_F_EMPTY_PATH)
	}
	if err != nil {
		return fmt.Errorf("mount its volume on it: %w", err)
	}
	return nil
}

func (m mount) unbind() error {
	points, err := m.points()
	if _, bound := points[m.record.Path]; !bound {
		return err
	}
	parent, err := openParent(m.record.Path)
	if err != nil {
		return err
	}
	defer parent.Close()
	return detach(filepath.Join(beneath.Self(fd(parent)), filepath.Base(m.record.Path)), 0)
}

// follow gives the record the path that its folder has now. A mount goes along when a directory above it is renamed.
func (m mount) follow() error {
	points, err := m.points()
	if _, bound := points[m.record.Path]; bound || err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(points)) {
		there := *m.record
		if there.Path = path; hasCover(&there) && !hasCover(m.record) {
			m.record.Path = path
		}
	}
	return m.record.save()
}

func hasCover(r *record) (is bool) {
	return at(r, func(p place) error { is = p.isCovered(); return nil }) == nil && is
}

// detach leaves open files and working directories what they have. With MNT_FORCE they fail from then on.
func detach(path string, flags int) error {
	err := unix.Unmount(path, flags|unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return fmt.Errorf("unmount its volume: %w", err)
	}
	return nil
}

func staged(m folder.Machine) ([]*mountinfo.Info, error) {
	return mountinfo.GetMounts(mountinfo.PrefixFilter(m.RunDir()))
}

// unstage lets nobody go on writing to a volume that the folder no longer shows.
func unstage(dir string) error {
	if err := detach(dir, unix.MNT_FORCE); err != nil {
		return err
	}
	if err := unix.Rmdir(dir); err != nil && err != unix.ENOENT {
		return &fs.PathError{Op: "rmdir", Path: dir, Err: err}
	}
	return nil
}

func unstageAll(m folder.Machine) error {
	all, err := staged(m)
	for _, info := range all {
		err = errors.Join(err, unstage(info.Mountpoint))
	}
	return err
}
