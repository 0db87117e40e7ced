package pools

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
)

// Disks are where pools are looked for.
type Disks struct {
	Mounts  []*mountinfo.Info
	Overlay func() (program string, err error) // see [Read]
}

// stranger is a pool that is not this peer's.
type stranger struct {
	dir, name string
	id        string // "": it has no marker that can be trusted
	obstacle  error  // why it is not taken unless a person names it, and how to do that
}

// strangers searches all disks at once. One that does not answer is left behind.
func (s *Set) strangers(disks Disks) (all []stranger, unread []error) {
	points := disks.points(filepath.Dir(s.cfg.Dir))
	searches := make([]func() ([]stranger, error), len(points))
	for i, point := range points {
		searches[i] = search(point)
	}
	for i, wait := range searches {
		found, err := wait()
		if err != nil {
			unread = append(unread, fmt.Errorf("%s is not searched for pools: %w", points[i], err))
		}
		all = append(all, found...)
	}
	return s.distinct(all), unread
}

// search begins to look at a mount point, and returns what waits for the result.
func search(point string) (wait func() ([]stranger, error)) {
	var found []stranger
	done, deadline := make(chan error, 1), time.Now().Add(silentAfter)
	go func() {
		var err error
		found, err = poolsAt(point)
		done <- err
	}()
	return func() ([]stranger, error) {
		select {
		case err := <-done:
			return found, err
		case <-time.After(max(time.Until(deadline), time.Second)):
			return nil, errSilent
		}
	}
}

// distinct leaves out this peer's pools, and further paths to the same directory.
func (s *Set) distinct(found []stranger) (all []stranger) {
	for _, p := range found {
		own := func(d *disk) bool { return d.id != "" && d.id == p.id || d.failure() == nil && sameFile(d.dir, p.dir) }
		if !slices.ContainsFunc(s.all(), own) && !slices.ContainsFunc(all, func(o stranger) bool { return sameFile(o.dir, p.dir) }) {
			all = append(all, p)
		}
	}
	return all
}

func sameFile(a, b string) bool {
	first, err1 := os.Stat(a)
	second, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(first, second)
}

// points are the mount points of the file systems that can have a pool. The files of volumes are not among them.
func (d Disks) points(dataDir string) (all []string) {
	for _, m := range d.Mounts {
		if slices.Contains([]string{"btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"}, m.FSType) &&
			!folder.Contains(dataDir, m.Mountpoint) && !d.showsVolume(m) {
			all = append(all, m.Mountpoint)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// showsVolume tells a mount of a pool's image, and one on a live folder.
func (d Disks) showsVolume(m *mountinfo.Info) bool {
	return slices.ContainsFunc(d.Mounts, func(other *mountinfo.Info) bool {
		image := strings.HasSuffix(other.Mountpoint, "/replicated/pool") && strings.HasPrefix(other.Source, "/dev/loop") ||
			filepath.Dir(other.Mountpoint) == btrfs.OutsideDir
		return image && other.Source == m.Source ||
			other.Mountpoint == m.Mountpoint && strings.HasPrefix(other.Source, folder.SourcePrefix)
	})
}

// poolsAt returns those that [Find] finds.
func poolsAt(path string) (all []stranger, _ error) {
	dirs, nearby, err := Find(path)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, fs.ErrNotExist) { // a file is mounted, or another mount hides it
		return nil, nil
	}
	for _, dir := range slices.Concat(dirs, nearby) {
		p := readStranger(dir)
		if usual := dir == path || strings.HasPrefix(dir, filepath.Join(path, folderPrefix)); !usual && p.obstacle == nil {
			p.obstacle = p.distrust(errors.New("a container may have written that directory"))
		}
		all = append(all, p)
	}
	return all, err
}

func readStranger(dir string) stranger {
	p := stranger{dir: dir, name: "NAME"}
	if err := onlyRoots(filepath.Join(dir, markerFile), 0); errors.Is(err, fs.ErrNotExist) {
		p.obstacle = fmt.Errorf("it is in another data directory: start Rookery with that, or run `rookery pools extract %s`", dir)
		return p
	} else if err != nil {
		p.obstacle = p.distrust(err)
		return p
	}
	m, err := (&disk{dir: dir}).readMarker()
	if err := cmp.Or(err, volume.ValidPool(m.Name)); err != nil {
		p.obstacle = fmt.Errorf("its marker cannot be read (%w): run `rookery pools extract %s`", err, dir)
		return p
	}
	if p.name, p.id, err = m.Name, m.ID, onlyRoots(dir, fs.ModeDir); err != nil {
		p.obstacle = p.distrust(err)
	}
	return p
}

func (p stranger) distrust(why error) error {
	return fmt.Errorf("%w. If that pool is yours, run `rookery pools add %s PEER %s`", why, p.name, p.dir)
}

// onlyRoots is an error unless a path is of a type, 0 for a regular file, and only the daemon's user can change it.
func onlyRoots(path string, kind fs.FileMode) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if info.Mode().Type() != kind || info.Mode()&0o022 != 0 || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return fmt.Errorf("others than root can change %s", path)
	}
	return nil
}

// inUse is an error if a peer of this machine, perhaps in a container, has mounted the pool's image.
func (p stranger) inUse() error {
	dir := filepath.Join(p.dir, "replicated")
	if used, err := btrfs.InUse(dir); err != nil || !used {
		return err
	}
	return fmt.Errorf("another peer of this machine uses that pool. If none does, run `umount -R %s`, or reboot", btrfs.Top(dir))
}

// Resolve returns the directory that `pools add` means by dir: that of the only pool below it, if that has the name.
// It is an error if dir would become a new pool above an earlier one.
func (s *Set) Resolve(name, dir string) (string, error) {
	all, err := poolsAt(dir)
	all = slices.DeleteFunc(all, func(p stranger) bool { return p.id == "" })
	_, unmarked := os.Lstat(filepath.Join(dir, markerFile))
	added := func(p stranger) bool { d := s.disk(p.name); return d != nil && d.dir == p.dir }
	if err != nil || unmarked == nil || len(all) == 0 || slices.ContainsFunc(all, added) { // [Set.Add] refuses the last
		return dir, err
	}
	var cures []string
	for _, p := range all {
		obstacle := cmp.Or(p.inUse(), p.obstacle)
		if obstacle == nil && p.name == name && len(all) == 1 {
			return p.dir, nil
		}
		cures = append(cures, fmt.Sprintf("%s has the pool %s: %v", p.dir, p.name,
			cmp.Or(obstacle, fmt.Errorf("`rookery pools add %s PEER %s` takes it over with its volumes", p.name, p.dir))))
	}
	return "", fmt.Errorf("%s. For a new, empty pool, name an empty directory in %s", strings.Join(cures, ". "), dir)
}
