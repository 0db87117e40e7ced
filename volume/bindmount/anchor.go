// Package bindmount puts a btrfs subvolume on top of a live folder's FUSE mount, and takes it back from all mount
// namespaces. Package mounts decides when. All state is in the table of mounts, so each call can be repeated after a
// crash, and a reboot ends it all. See docs/design/mounts.md.
package bindmount

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Anchor is a read-only mount of a volume in the run directory. It exists for as long as programs of the machine may
// have the volume's files, and keeps the kernel from giving their device number to another file system.
type Anchor struct {
	Folder, Volume string // names without a slash
	// Journal is the path of the journal through which it has the volume; "": it has the files directly.
	Journal     string
	mount       *mountinfo.Info
	withoutPods bool
}

// anchors is the directory with FOLDER/VOLUME.
const anchors = "bound"

// List returns the anchors of a run directory.
func List(runDir string) (all []*Anchor, _ error) {
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("list the mounts: %w", err)
	}
	for _, m := range mounts {
		if rest, is := strings.CutPrefix(m.Mountpoint, filepath.Join(runDir, anchors)+"/"); is {
			all = append(all, &Anchor{Folder: filepath.Dir(rest), Volume: filepath.Base(rest), Journal: journalOf(m), mount: m})
		}
	}
	return all, nil
}

// Find returns a folder's anchor; nil: it has none.
func Find(runDir, folder string) (*Anchor, error) {
	all, err := List(runDir)
	if i := slices.IndexFunc(all, func(a *Anchor) bool { return a.Folder == folder }); i >= 0 {
		return all[i], nil
	}
	return nil, err
}

// New anchors the subvolume at dir, or the mount of a journal. The error is an errors.ErrUnsupported for anything else,
// and before Linux 5.12.
func New(runDir, folder, volume, dir string) (*Anchor, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil, err
	}
	const subvolumeInode = 256 // only a subvolume has a device number of its own
	x, err := stat(unix.AT_FDCWD, dir)
	subvolume := uint32(fs.Type) == unix.BTRFS_SUPER_MAGIC && x.Ino == subvolumeInode
	if journal := fs.Type == unix.FUSE_SUPER_MAGIC && x.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0; err != nil || !subvolume && !journal {
		return nil, cmp.Or(err, errors.ErrUnsupported)
	}
	path := filepath.Join(runDir, anchors, folder, volume)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	attr := unix.MountAttr{
		Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV, Attr_clr: unix.MOUNT_ATTR_NOEXEC,
	}
	if fs.Flags&unix.ST_NODIRATIME == 0 { // see [Anchor.WithoutPods]
		attr.Attr_set |= unix.MOUNT_ATTR_NODIRATIME
	} else {
		attr.Attr_clr |= unix.MOUNT_ATTR_NODIRATIME
	}
	if err := bind(dir, unix.AT_FDCWD, path, attr); err != nil {
		return nil, fmt.Errorf("mount %s: %w", path, err)
	}
	a, err := Find(runDir, folder)
	if a == nil {
		return nil, cmp.Or(err, fmt.Errorf("%s is not in the table of mounts", path))
	}
	return a, nil
}

func bind(from string, at int, to string, attr unix.MountAttr) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if err := setPrivate(tree, attr); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", at, to, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

// setPrivate changes a mount's attributes, and keeps what is mounted on it from spreading to its copies.
func setPrivate(mount int, attr unix.MountAttr) error {
	attr.Propagation = unix.MS_PRIVATE
	return unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &attr)
}

// stat does not ask the server of a network file system.
func stat(at int, path string) (x unix.Statx_t, err error) {
	const flags = unix.AT_STATX_DONT_SYNC | unix.AT_EMPTY_PATH | unix.AT_NO_AUTOMOUNT
	err = unix.Statx(at, path, flags, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_MNT_ID, &x)
	return x, err
}

func sameDevice(a, b unix.Statx_t) bool {
	return a.Dev_major == b.Dev_major && a.Dev_minor == b.Dev_minor
}

// WithoutPods returns the anchor for use while pods have the volume: it stands only for the folder's mount and its copies.
// They differ from the pool's mount, which pods get, in nodiratime. Each copy inherits that, and noatime makes it void.
func (a Anchor) WithoutPods() *Anchor {
	a.withoutPods = true
	return &a
}

// standsFor tells whether a mount of the volume counts, given its mark.
func (a *Anchor) standsFor(nodiratime bool) bool {
	return !a.withoutPods || nodiratime == hasNodiratime(a.mount)
}

func hasNodiratime(m *mountinfo.Info) bool { return strings.Contains(m.Options, "nodiratime") }

// Is tells whether dir is the anchored subvolume. It is another after its disk has been away.
func (a *Anchor) Is(dir string) (bool, error) {
	ours, err1 := stat(unix.AT_FDCWD, a.mount.Mountpoint)
	theirs, err2 := stat(unix.AT_FDCWD, dir)
	return sameDevice(ours, theirs), cmp.Or(err1, err2)
}

// Show mounts the volume on the FUSE mount at a path, unless it is there. Copies of that mount in other namespaces
// stay as they are, since they may be read-only.
func (a *Anchor) Show(path, source string) error {
	target, x, err := openMount(path)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer unix.Close(target)
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return err
	}
	attr := unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY}
	switch top := byID(table, int(x.Mnt_id)); {
	case top != nil && a.isShield(table, top):
	case top != nil && a.isCopy(top) && isStacked(table, top):
		if isReadOnly(top) { // a daemon was killed as it took this away
			err = setPrivate(target, attr)
		}
	case top == nil || top.Mountpoint != path || top.FSType != fuseType || top.Source != source:
		err = errors.New("the folder's own mount is gone or hidden")
	default:
		if err = setPrivate(target, unix.MountAttr{}); err == nil {
			err = bind(a.mount.Mountpoint, target, "", attr)
		}
	}
	if err != nil {
		return fmt.Errorf("mount on %s: %w", path, err)
	}
	return nil
}

// Remove is for when nobody has the files any more. Removing the directory unmounts it in other namespaces.
func (a *Anchor) Remove() error {
	path := a.mount.Mountpoint
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return fmt.Errorf("unmount %s: %w", path, err)
	}
	if err := unix.Rmdir(path); err != nil && err != unix.ENOENT {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return nil
}

// Tidy deletes the directories that removed anchors have left.
func Tidy(runDir string) (failed error) {
	for _, pattern := range []string{"*/*", "*", ""} {
		left, _ := filepath.Glob(filepath.Join(runDir, anchors, pattern)) // the pattern is valid
		for _, dir := range left {
			failed = errors.Join(failed, os.Remove(dir))
		}
	}
	return failed
}

// Open returns the volume's directory, read-only. It stays usable after [Anchor.Remove].
func (a *Anchor) Open() (*os.File, error) { return os.Open(a.mount.Mountpoint) }

const fuseType = "fuse.rookery"

// JournalName is the subtype of the FUSE mounts of synchronous volumes. The source of each is the path of the first.
const JournalName = "rookery-journal"

func journalOf(m *mountinfo.Info) string {
	if m.FSType != "fuse."+JournalName {
		return ""
	}
	return m.Source
}

// isCopy tells whether a mount has the volume or a part of it, and is neither the anchor nor its journal's own mount as
// some namespace sees them.
func (a *Anchor) isCopy(m *mountinfo.Info) bool {
	if a.Journal != "" && strings.HasSuffix(m.Mountpoint, a.Journal) {
		return false
	}
	return m.Major == a.mount.Major && m.Minor == a.mount.Minor && strings.HasPrefix(m.Root+"/", a.mount.Root+"/") &&
		!strings.HasSuffix(m.Mountpoint, filepath.Join(anchors, a.Folder, a.Volume)) && a.standsFor(hasNodiratime(m))
}

// isStacked tells whether a mount lies on a folder's FUSE mount.
func isStacked(table []*mountinfo.Info, m *mountinfo.Info) bool {
	below := byID(table, m.Parent)
	return below != nil && below.FSType == fuseType && below.Mountpoint == m.Mountpoint
}

func byID(table []*mountinfo.Info, id int) *mountinfo.Info {
	if i := slices.IndexFunc(table, func(m *mountinfo.Info) bool { return m.ID == id }); i >= 0 {
		return table[i]
	}
	return nil
}

// openMount opens the uppermost mount at a path. The caller closes it.
func openMount(path string) (fd int, x unix.Statx_t, err error) {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	if fd, err = unix.Openat2(unix.AT_FDCWD, path, how); err != nil {
		return fd, x, err
	}
	if x, err = stat(fd, ""); err != nil {
		unix.Close(fd)
	}
	return fd, x, err
}
