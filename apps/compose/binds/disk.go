package binds

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/longpath"
	"github.com/rundigitalplatform/rookery/internal/seal"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// Machine implements [Disk].
type Machine struct {
	DataDir, Directory string // the peer's, and the project's
	Exposed            exposed.Dirs
	// Room returns the pool for the volume of a path, and how many bytes fit into that and into a copy elsewhere.
	Room func(path string) (folder.Pool, error)
	// TooLarge, unless it is nil, is told of each path that stays for its size.
	TooLarge func(path, why string)

	taken map[string]int64 // by pool
}

// ErrCovered is that a path is the cover of a live folder. Of the [Facts], only the Path is known then.
var ErrCovered = errors.New("it is the mount point of a volume that is not mounted: `rookery status` says why")

// Look implements [Disk].
func (m *Machine) Look(path string) (f Facts, err error) {
	if f.Path, _, err = m.Exposed.Resolve(path); err != nil {
		return f, err
	}
	info, err := os.Stat(f.Path)
	if errors.Is(err, unix.ENOTCONN) && isSealed(f.Path) {
		return f, ErrCovered
	}
	if f.Missing = errors.Is(err, fs.ErrNotExist); err != nil && !f.Missing {
		return f, err
	}
	if target, err := os.Readlink(path); f.Missing && err == nil {
		return f, fmt.Errorf("it is a link to %s, which does not exist: mount or create that", target)
	}
	f.File, f.Empty = !f.Missing && !info.IsDir(), f.Missing || info.IsDir() && isEmpty(f.Path)
	point, err := mountpoint.Of(f.Path, "")
	if err != nil {
		return f, err
	}
	project, err1 := filepath.EvalSymlinks(m.Directory)
	data, err2 := filepath.EvalSymlinks(m.DataDir)
	mounts, err3 := mountinfo.GetMounts(nil)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return f, err
	}
	if _, err := os.Lstat(filepath.Join(f.Path, folder.Notice)); err == nil {
		return f, ErrCovered
	}
	f.HasProjects = !folder.Contains(project, f.Path) && hasProjects(f.Path)
	f.OtherDisk = !folder.Contains(point, project) && !folder.Contains(point, data)
	switch reserved := Reserved(f.Path, project, data); {
	case f.File && !info.Mode().IsRegular(), f.Missing && strings.HasSuffix(path, ".sock"):
		f.Stays = "it is a socket, a pipe or a device"
	case reserved != "":
		f.Stays = reserved
	case !f.File && unix.Access("/dev/fuse", unix.R_OK|unix.W_OK) != nil:
		f.Stays = "this machine has no /dev/fuse"
	default:
		f.Stays = unmountable(f.Path, point, mounts)
	}
	return f, nil
}

// hasProjects tells whether a directory has one with a Compose file. It looks at no more than projects could be.
func hasProjects(path string) bool {
	dir, err := os.OpenFile(path, unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(200) // what cannot be read fails when it is copied
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.ContainsFunc([]string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"},
			func(file string) bool { return unix.Access(filepath.Join(path, name, file), unix.F_OK) == nil })
	})
}

func isSealed(path string) bool {
	seals, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter(seal.Type)) // without them, the path's own error is told
	return slices.ContainsFunc(seals, func(m *mountinfo.Info) bool { return m.Mountpoint == path })
}

// isEmpty is false for a directory that cannot be read, as on NFS with root_squash.
func isEmpty(path string) bool {
	dir, err := os.Open(path)
	if err == nil {
		defer dir.Close()
		_, err = dir.Readdirnames(1)
	}
	return err == io.EOF
}

// Reserved says why a path stays whatever is there, given the directories of the project and the peer; "": it need not.
func Reserved(path, project, data string) string {
	switch {
	case folder.Contains(path, project):
		return "it contains the project's directory: mount the directories in it one by one"
	case folder.Overlap(path, data), !folder.Contains(project, path) && ofSystem(path):
		return "it belongs to the system"
	}
	return ""
}

// ofSystem tells the paths that the machine needs without a cluster, as for a login.
func ofSystem(path string) bool {
	matches := func(patterns ...string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { is, _ := filepath.Match(pattern, path); return is })
	}
	if matches("/home", "/home/*", "/root", "/home/*/.*", "/root/.*", "/media", "/mnt", "/opt", "/srv", "/var", "/var/lib", "/var/tmp") {
		return true
	}
	for ; path != "/"; path = filepath.Dir(path) {
		if matches("/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/usr", "/var/log",
			"/var/spool", "/var/lib/docker", "/var/lib/containers", "/home/*/.ssh", "/root/.ssh", "/tmp/.*") {
			return true
		}
	}
	return false
}

// unmountable judges a path by the mounts in it, and by the one at point, which it is on.
func unmountable(path, point string, mounts []*mountinfo.Info) (why string) {
	local := []string{"bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs",
		"fuse.rookery", "fuse.rookery-journal"}
	live := map[string]bool{} // a folder may have a bind mount on top
	for _, m := range mounts {
		live[m.Mountpoint] = live[m.Mountpoint] || strings.HasPrefix(m.Source, folder.SourcePrefix)
	}
	for _, m := range mounts {
		switch {
		case folder.Contains(path, m.Mountpoint) && !live[m.Mountpoint]:
			return "a file system of its own is mounted on " + m.Mountpoint
		case m.Mountpoint != point:
		case !slices.Contains(local, m.FSType):
			why = "it is on " + m.FSType
		case strings.HasPrefix(m.Options, "ro"):
			why = "its file system is read-only"
		default:
			why = "" // it hides those before it
		}
	}
	return why
}

// small is the size up to which no peer is asked for its room.
const small = 50 << 20

// Unfit implements [Disk]. Folders get half of the room at most: their volumes and snapshots have to grow.
func (m *Machine) Unfit(path string, absolute bool) (why string, err error) {
	size, linked := int64(0), map[uint64]bool{}
	var pool *folder.Pool
	err = longpath.Walk(path, func(name string, entry longpath.Entry, err error) error {
		var stat unix.Stat_t
		if err := cmp.Or(err, unix.Lstat(entry.Short, &stat)); errors.Is(err, fs.ErrNotExist) || linked[stat.Ino] {
			return nil
		} else if err != nil {
			return err
		}
		if absolute && entry.Type() == fs.ModeSocket {
			why = "it has the socket " + name + ": delete that if nothing listens on it"
			return fs.SkipAll
		}
		if stat.Nlink > 1 && !entry.IsDir() {
			linked[stat.Ino] = true
		}
		if size += stat.Blocks * 512; size < small {
			return nil
		}
		if pool == nil {
			found, err := m.Room(path)
			if pool = &found; err != nil {
				return err
			}
		}
		if m.taken[pool.Name]+size > pool.Room/2 {
			why = fmt.Sprintf("it needs more than half of the %s that a volume could have", units.BytesSize(float64(pool.Room)))
			if m.TooLarge != nil {
				m.TooLarge(path, why)
			}
			return fs.SkipAll
		}
		return nil
	})
	if m.taken == nil {
		m.taken = map[string]int64{}
	}
	if why == "" && pool != nil {
		m.taken[pool.Name] += size
	}
	return why, err
}
