package folders

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/seal"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// mount is a folder's volume as a [keeper] has it: staged in the run directory, from where it is bound onto the folder,
// above its seal. It implements [volumeSide], and asks the file system nothing: that may take seconds to fail.
type mount struct {
	record  *record
	machine folder.Machine
	stage   func() error // idempotent
	// show and hide are for the bind mount on top of a directory's; both may be nil.
	show, hide func() error
}

// fileSuffix ends the names in the run directory that are of single files.
const fileSuffix = "_file"

func (m mount) dir() string {
	if m.record.File {
		return filepath.Join(m.machine.RunDir(), m.record.key()+fileSuffix)
	}
	return filepath.Join(m.machine.RunDir(), m.record.key())
}

func (m mount) open() (*os.File, error) {
	if err := m.stage(); err != nil {
		return nil, err
	}
	return openStaged(m.dir())
}

func openStaged(dir string) (*os.File, error) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open its volume: %w", err)
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// points has the uppermost mount of the volume or its seal at each path.
func (m mount) points() (map[string]*mountinfo.Info, error) {
	all, err := mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		return i.Source != m.record.Source() || i.Root != "/", false
	})
	points := map[string]*mountinfo.Info{}
	for _, info := range all {
		if !slices.ContainsFunc(all, func(above *mountinfo.Info) bool { return above.Parent == info.ID }) {
			points[info.Mountpoint] = info
		}
	}
	return points, err
}

func (m mount) bind() error {
	if err := m.bindStaged(); err != nil || m.show == nil {
		return err
	}
	return m.show()
}

func (m mount) bindStaged() error {
	if err := cmp.Or(m.record.Point().Seal(), m.stage()); err != nil {
		return err
	}
	points, err := m.points()
	if top, staged := points[m.record.Path], points[m.dir()]; err != nil || top != nil && staged != nil && top.Minor == staged.Minor {
		return err
	}
	if err := m.seal(); err != nil { // which takes away the mount of a keeper that has died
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

func (m mount) seal() error {
	return cmp.Or(m.detachAbove(seal.Type), m.record.Point().Seal())
}

func (m mount) unbind() error { return m.detachAbove("") }

// detachAbove takes the folder's mounts away until the uppermost has this type.
func (m mount) detachAbove(fsType string) error {
	if m.hide != nil {
		if err := m.hide(); err != nil {
			return err
		}
	}
	for last := -1; ; {
		points, err := m.points()
		top := points[m.record.Path]
		if top == nil || top.FSType == fsType {
			return err
		} else if top.ID == last {
			return errors.New("another mount hides it: unmount that")
		}
		parent, err := openParent(m.record.Path)
		if err != nil {
			return err
		}
		last, err = top.ID, detach(filepath.Join(beneath.Self(fd(parent)), filepath.Base(m.record.Path)), 0)
		if err := cmp.Or(err, parent.Close()); err != nil {
			return err
		}
	}
}

// follow gives the record the path that its folder has now. A mount goes along when a directory above it is renamed.
func (m mount) follow() error {
	points, err := m.points()
	if _, bound := points[m.record.Path]; bound || err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(points)) {
		there := *m.record
		if there.Path = path; path != m.dir() && hasCover(&there) && !hasCover(m.record) {
			m.record.Path = path
		}
	}
	return m.record.save()
}

// hasCover tells whether what a folder is mounted on is at its path.
func hasCover(r *record) (is bool) {
	return at(r, func(p place) (err error) {
		var stat unix.Stat_t
		if is = p.isCovered(); r.File {
			err = unix.Fstatat(fd(p.parent), p.name, &stat, unix.AT_SYMLINK_NOFOLLOW)
			is = stat.Mode&unix.S_IFMT == unix.S_IFREG
		}
		return err
	}) == nil && is
}

// detach leaves open files and working directories what they have. With MNT_FORCE they fail from then on.
func detach(path string, flags int) error {
	err := unix.Unmount(path, flags|unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return fmt.Errorf("unmount its volume: %w", err)
	}
	return nil
}

// staged are the mounts of one keeper.
func staged(m folder.Machine, of role) ([]*mountinfo.Info, error) {
	return mountinfo.GetMounts(func(i *mountinfo.Info) (skip, stop bool) {
		keeper := forDirectories
		if strings.HasSuffix(i.Mountpoint, fileSuffix) {
			keeper = forFiles
		}
		return filepath.Dir(i.Mountpoint) != m.RunDir() || keeper != of, false
	})
}

// unstage lets nobody go on writing to a volume that the folder no longer shows.
func unstage(dir string) error {
	if err := detach(dir, unix.MNT_FORCE); err != nil {
		return err
	}
	if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func unstageAll(m folder.Machine, of role) error {
	all, err := staged(m, of)
	for _, info := range all {
		err = errors.Join(err, unstage(info.Mountpoint))
	}
	return err
}
