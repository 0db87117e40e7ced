package directory

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// Files belong to a project, a number, and ext4 and XFS can limit how much the files of one take. Each
// volume has a project of its own: new files get it from their directory. The volume's own directory has the
// number, so it is kept for as long as the volume.

const (
	// firstProject and so many after it are where volumes get theirs. People and other programs begin at small
	// numbers: Podman at the first that is free, a kubelet at 2^20.
	firstProject, projects = 1 << 30, 1 << 30

	inherit    = 0x200      // FS_XFLAG_PROJINHERIT
	getProject = 0x801c581f // FS_IOC_FSGETXATTR
	setProject = 0x401c5820 // FS_IOC_FSSETXATTR

	projectQuota = 2 // PRJQUOTA of quotactl(2)
	getQuota     = 0x800007
	setQuota     = 0x800008
	quotaState   = 0x5805 // Q_XGETQSTAT
	enforced     = 1 << 5 // FS_QUOTA_PDQ_ENFD
	limitBytes   = 1      // QIF_BLIMITS
	quotaUnit    = 1024   // bytes, of limits
)

// fsxattr is struct fsxattr, and dqblk struct if_dqblk of the kernel.
type (
	fsxattr struct {
		flags, extent, extents, project, cowExtent uint32
		_                                          [8]byte
	}
	dqblk struct {
		hardBytes, softBytes, bytes, hardInodes, softInodes, inodes, byteTime, inodeTime uint64
		valid, _                                                                         uint32
	}
)

// hasProjects tells whether the file system that has a directory limits projects.
func hasProjects(dir string) (bool, error) {
	var state struct {
		version, _ int8
		flags      uint16
		_          [252]byte
	}
	err := quotactl(dir, quotaState, 0, unsafe.Pointer(&state))
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOTTY) {
		return false, nil // as kernels and file systems say it that do not know this
	}
	return err == nil && state.flags&enforced != 0, err
}

// limit lets a volume have so many bytes; 0: as many as there are. at is the volume's own directory. Where the
// file system has no quotas it does nothing.
func limit(at string, size int64) error {
	if yes, err := hasProjects(at); err != nil || !yes {
		return err
	}
	id, err := projectOf(at)
	if err != nil {
		return err
	}
	above, err := projectOf(filepath.Dir(at))
	if err != nil {
		return err
	}
	if id != above && id != 0 { // else it has that from the directory above
		return setLimit(at, id, size)
	}
	files := filepath.Join(at, data)
	if id, err = projectOf(files); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if id == above || id == 0 { // else this was begun, and cut off
		if id, err = freeProject(at); err != nil {
			return err
		}
	}
	if err := setLimit(at, id, size); err != nil {
		return err
	}
	if err := join(files, id); err != nil {
		return err
	}
	return move(at, id, true)
}

// unlimit takes a volume out of its project, so that it can be renamed, and nothing is left of the limit.
func unlimit(at string) error {
	if yes, err := hasProjects(at); err != nil || !yes {
		return err
	}
	id, err := projectOf(at)
	if err != nil {
		return err
	}
	above, err := projectOf(filepath.Dir(at))
	if err != nil || id == above {
		return err
	}
	return errors.Join(setLimit(at, id, 0), move(at, above, false))
}

// join gives a directory and all that is in it to a project. What is neither a file nor a directory takes no
// room, and keeps the project that it has.
func join(dir string, id uint32) error {
	err := longpath.Walk(dir, func(_ string, entry longpath.Entry, err error) error {
		if err == nil && (entry.IsDir() || entry.Type().IsRegular()) {
			err = move(entry.Short, id, entry.IsDir())
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ELOOP) { // a pod uses it, and has deleted or replaced it
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("give files to project %d: %w", id, err)
	}
	return nil
}

// freeProject is one that nobody has.
func freeProject(at string) (uint32, error) {
	named, err := namedProjects("/etc/projects", "/etc/projid")
	if err != nil {
		return 0, err
	}
	for {
		id := firstProject + rand.Uint32N(projects)
		var used dqblk
		if err := quotactl(at, getQuota, id, unsafe.Pointer(&used)); err != nil && !errors.Is(err, unix.ENOENT) { // XFS: nobody has ever had it
			return 0, err
		}
		if !named[id] && used.bytes == 0 && used.inodes == 0 && used.hardBytes == 0 && used.softBytes == 0 && used.hardInodes == 0 {
			return id, nil
		}
	}
}

// namedProjects are those that the machine's owner has in lists, as xfs_quota(8) reads them: "10:/var/log" and "logs:10".
func namedProjects(lists ...string) (map[uint32]bool, error) {
	named := map[uint32]bool{}
	for _, list := range lists {
		file, err := os.Open(list)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("look for projects that have names: %w", err)
		}
		defer file.Close()
		lines := bufio.NewScanner(file)
		for lines.Scan() {
			for _, field := range strings.Split(lines.Text(), ":") {
				if id, err := strconv.ParseUint(strings.TrimSpace(field), 10, 32); err == nil {
					named[uint32(id)] = true
				}
			}
		}
		if err := lines.Err(); err != nil {
			return nil, fmt.Errorf("read %s: %w", list, err)
		}
	}
	return named, nil
}

func setLimit(at string, id uint32, size int64) error {
	return quotactl(at, setQuota, id, unsafe.Pointer(&dqblk{hardBytes: uint64(size+quotaUnit-1) / quotaUnit, valid: limitBytes}))
}

// quotactl is quotactl_fd(2) for projects, on the file system that has a directory.
func quotactl(dir string, command int, id uint32, arg unsafe.Pointer) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, _, errno := unix.Syscall6(unix.SYS_QUOTACTL_FD, f.Fd(), uintptr(command<<8|projectQuota), uintptr(id), uintptr(arg), 0, 0); errno != 0 {
		return fmt.Errorf("quota of project %d on %s: %w", id, dir, errno)
	}
	return nil
}

// projectOf is the project of a file or directory.
func projectOf(path string) (uint32, error) {
	var attr fsxattr
	err := attributes(path, getProject, &attr)
	return attr.project, err
}

// move gives a file or directory to a project. With passOn, what is made in the directory gets it, too.
func move(path string, id uint32, passOn bool) error {
	var attr fsxattr
	if err := attributes(path, getProject, &attr); err != nil {
		return err
	}
	attr.project = id
	attr.flags &^= inherit
	if passOn {
		attr.flags |= inherit
	}
	return attributes(path, setProject, &attr)
}

func attributes(path string, request uint, attr *fsxattr) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), uintptr(request), uintptr(unsafe.Pointer(attr))); errno != 0 {
		return &fs.PathError{Op: "project of", Path: path, Err: errno}
	}
	return nil
}
