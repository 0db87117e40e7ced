package pools

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// leastRoom is what a disk needs to get a pool unasked: twice the room at which a pool counts as short of it.
const leastRoom = 2 << 30

// Prefer is [Config.Wanted] for a volume that prefers a pool. Without that pool, its data stays where it is.
func (s *Set) Prefer(pool string) (_ string, must bool) {
	if s.disk(pool) == nil || s.Removing(pool) {
		return "", false
	}
	return pool, true
}

// ForFolder finds the pool on the disk of a folder, or plans one, and changes nothing. check says why a directory
// cannot be a pool.
func (s *Set) ForFolder(path string, mounts []*mountinfo.Info, check func(dir string) error) (none folder.Pool, err error) {
	data, err := filepath.EvalSymlinks(filepath.Dir(s.cfg.Dir))
	if err != nil {
		return none, err
	}
	point, device := diskOf(filepath.Dir(path), mounts) // the folder itself may show its volume
	if _, own := diskOf(filepath.Join(data, filepath.Base(s.cfg.Dir), "replicated"), mounts); own == device {
		return none, nil
	}
	for _, d := range s.all()[1:] {
		if _, its := diskOf(d.dir, mounts); its != device || d.identify() != nil { // a bare mount point is not its disk
			continue
		}
		if _, err := s.accepting(d.name); err != nil {
			return folder.Pool{Unsuited: err.Error()}, nil
		}
		room, err := s.cfg.Room(d.replicatedDir())
		return folder.Pool{Name: d.name, Dir: d.dir, Room: room}, err
	}
	if err := check(point); err != nil {
		return folder.Pool{Unsuited: err.Error()}, nil
	}
	// Peers in containers of one machine may share the disk.
	dir := filepath.Join(point, fmt.Sprintf("%s%.3x", folderPrefix, sha256.Sum256([]byte(s.cfg.Dir))))
	room, err := s.cfg.Room(filepath.Join(dir, "replicated"))
	usual, unread := s.cfg.Room(s.all()[0].replicatedDir())
	switch {
	case err != nil || unread != nil:
		return none, errors.Join(err, unread)
	case point == "/" && room < usual: // the volumes were put on another disk to spare this one
		return folder.Pool{Unsuited: "the system's disk has less room"}, nil
	case room < leastRoom:
		return folder.Pool{Unsuited: fmt.Sprintf("%s has room for only %s", point, units.BytesSize(float64(room)))}, nil
	}
	name := s.nameFor(point)
	if earlier, err := (&disk{dir: dir}).readMarker(); err == nil { // as after a reset, or at another mount point
		name = earlier.Name
	}
	return folder.Pool{Name: name, Dir: dir, Room: room, New: true}, nil
}

// AddForFolder adds a pool that [Set.ForFolder] has planned. Other users may write to the top of its disk, so it takes
// over no directory that they can have prepared.
func (s *Set) AddForFolder(p folder.Pool) error {
	if err := os.Mkdir(p.Dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	var stat unix.Stat_t
	if err := cmp.Or(unix.Lstat(p.Dir, &stat), durable.SyncDir(filepath.Dir(p.Dir))); err != nil {
		return fmt.Errorf("create %s: %w", p.Dir, err)
	}
	if stat.Mode&(unix.S_IFMT|0o077) != unix.S_IFDIR || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a directory that only root can enter: move it away", p.Dir)
	}
	return s.Add(p.Name, p.Dir)
}

// nameFor is a free name after a mount point, so that peers with the same layout agree on it.
func (s *Set) nameFor(point string) string {
	words := strings.FieldsFunc(strings.ToLower(fmt.Sprintf("%.50s", filepath.Base(point))), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	base := cmp.Or(strings.Join(words, "-"), "system")
	name := base
	for n := 2; s.disk(name) != nil; n++ {
		name = fmt.Sprint(base, "-", n)
	}
	return name
}

// diskOf returns the mount point that a path is on, and what identifies its disk. Bind mounts, the subvolumes of a
// btrfs and the datasets of a ZFS pool are one disk.
func diskOf(path string, mounts []*mountinfo.Info) (point, device string) {
	for _, m := range mounts {
		if !folder.Contains(m.Mountpoint, path) || len(m.Mountpoint) < len(point) {
			continue
		}
		if point, device = m.Mountpoint, fmt.Sprint(m.Major, ":", m.Minor); m.FSType == "zfs" {
			device, _, _ = strings.Cut(m.Source, "/")
		}
	}
	return point, device
}
