package extract

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// Output is the directory that gets the files. Nothing in it is replaced, and no link in it is followed.
type Output struct {
	path string
	top  *beneath.Dir
}

// Prepare makes the directory for some measured items, unless it exists, and checks that it has room for them. The
// caller closes it.
func (d *Disk) Prepare(path string, items []*Item) (*Output, error) {
	if err := d.checkOutside(path); err != nil {
		return nil, err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	top, err := beneath.Open(path)
	if err != nil {
		return nil, err
	}
	o := &Output{path, top}
	if err := o.checkRoom(items); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// Close closes the directory.
func (o *Output) Close() error { return o.top.Close() }

// checkOutside refuses a directory among the volumes. The pool's own directory may be the top of a disk.
func (d *Disk) checkOutside(path string) error {
	resolved, err := resolve(path)
	if errors.Is(err, fs.ErrNotExist) {
		resolved, err = resolve(filepath.Dir(filepath.Clean(path)))
	}
	if err != nil {
		return err
	}
	for _, item := range d.Items {
		if item.Withdrawn && folder.Contains(item.dir, resolved) {
			return fmt.Errorf("%s is among the files of %s, which are only read: choose another directory", path, item.Alias())
		}
	}
	for _, pool := range d.Pools {
		dir, err := resolve(pool.Dir)
		if err != nil {
			return err
		}
		if folder.Contains(filepath.Join(dir, "local"), resolved) || folder.Contains(filepath.Join(dir, "replicated"), resolved) {
			return fmt.Errorf("%s is among the volumes of the pool, which is only read: choose another directory", path)
		}
	}
	return nil
}

func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

func (o *Output) checkRoom(items []*Item) error {
	var needed int64
	for _, item := range items {
		if o.checkFree(item) == nil {
			needed += item.Bytes
		}
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(o.path, &disk); err != nil {
		return fmt.Errorf("look at the disk of %s: %w", o.path, err)
	}
	if free := int64(disk.Bavail) * int64(disk.Bsize); needed > free {
		return fmt.Errorf("the files take %s, and %s has room for %s: choose another disk, or name only some volumes",
			units.BytesSize(float64(needed)), o.path, units.BytesSize(float64(free)))
	}
	return nil
}

// checkFree is an error if something has an item's name, or that of its unfinished copy.
func (o *Output) checkFree(item *Item) error {
	for _, target := range []string{item.Target, item.Target + contents.Incomplete} {
		if stat, err := o.top.Stat(target); err != nil || stat != nil {
			return cmp.Or(err, fmt.Errorf("%s exists, and is left as it is: move it away to get that volume", o.Path(target)))
		}
	}
	return nil
}

// Path is where a target is.
func (o *Output) Path(target string) string { return filepath.Join(o.path, target) }

// makeParents makes the directories above a target. Only root can enter the first, as with Docker's volumes: they may
// be open to all, and have a container's setuid programs.
func (o *Output) makeParents(target string) error {
	names := strings.Split(target, "/")
	for i, mode := 1, uint32(0o700); i < len(names); i, mode = i+1, 0o755 {
		err := o.top.In(filepath.Join(names[:i]...), func(dir int, name string) error { return unix.Mkdirat(dir, name, mode) })
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return nil
}
