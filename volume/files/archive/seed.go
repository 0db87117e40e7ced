package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// A seed is staged as an archive is, under names of its own: an interrupted one keeps nobody from the volume, because
// the next container's start does it again.
const (
	seeding = ".rookery-seeding"
	seeded  = ".rookery-seeded"
	// ownedMark is an extended attribute of a directory that has got its first owner and mode. Containers do not see it.
	ownedMark = "trusted.rookery.owned"
)

// Seed fills a directory that is empty with a copy of another one, as Docker fills a volume from an image. All files
// appear or none, also over a crash, after which [Settle] or another call finishes the work. It never replaces a file.
// The directory gets the owner and mode of the source, or root's and 0755 without one, unless somebody has given it others.
//
// source is only called for an empty directory, and returns a path; "": there is none. moving is called before the files
// are moved into place, and its result after that. Calls for one directory must not overlap.
func Seed(ctx context.Context, dir string, source func() (string, error), moving func() (done func())) error {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	if _, err := top.Lstat(seeded); err != nil {
		if committed, err := stageSeed(ctx, top, source); err != nil || !committed {
			return err
		}
	}
	defer moving()()
	return Settle(dir)
}

// stageSeed copies the source into the staging directory, and tells whether it has committed any files.
func stageSeed(ctx context.Context, top *os.Root, source func() (string, error)) (committed bool, err error) {
	dir, err := top.Open(".")
	if err != nil {
		return false, err
	}
	defer dir.Close()
	staging, err := top.Lstat(seeding)
	if interrupted := err == nil && staging.IsDir(); !interrupted {
		if empty, err := isEmpty(dir); err != nil || !empty {
			return false, err
		}
	}
	path, err := source()
	if err != nil {
		return false, err
	}
	if path == "" {
		return false, errors.Join(own(dir, nil), top.RemoveAll(seeding))
	}
	from, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer from.Close()
	empty, err := isEmpty(from)
	if err := errors.Join(err, own(dir, from)); err != nil {
		return false, err
	}
	if empty {
		return false, top.RemoveAll(seeding)
	}
	if err := copySeed(ctx, path, top); err != nil {
		return false, errors.Join(err, top.RemoveAll(seeding))
	}
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return false, err
	}
	return true, top.Rename(seeding, seeded)
}

func isEmpty(dir *os.File) (bool, error) {
	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return false, err
	}
	return true, nil
}

// copySeed makes the staging directory a copy of the source.
func copySeed(ctx context.Context, source string, top *os.Root) error {
	if err := top.Mkdir(seeding, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := emptyDirectory(top, seeding); err != nil {
		return err
	}
	staging, err := top.Open(seeding) // in the volume, whatever a running pod has put in its place
	if err != nil {
		return err
	}
	defer staging.Close()
	to, err := beneath.Open(beneath.Self(int(staging.Fd())))
	if err != nil {
		return err
	}
	defer to.Close()
	from, err := beneath.Open(source)
	if err != nil {
		return err
	}
	defer from.Close()
	return from.CopyTo(ctx, to, nil)
}

// own gives a directory the owner and mode of another one (nil: root's, and 0755), unless it has been given some: one
// container may prepare an empty volume for another. A new volume is root's, with the mode 0777.
func own(dir, like *os.File) error {
	fd := int(dir.Fd())
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	_, unmarked := unix.Fgetxattr(fd, ownedMark, nil)
	mode := stat.Mode & 0o7777
	if stat.Uid != 0 || stat.Gid != 0 || mode != 0o755 && (mode != 0o777 || unmarked == nil) {
		return nil
	}
	var err error
	if like != nil {
		err = beneath.CopyMeta(int(like.Fd()), fd)
	} else if mode != 0o755 {
		err = dir.Chmod(0o755)
	}
	if err == nil && unmarked != nil {
		err = unix.Fsetxattr(fd, ownedMark, []byte{1}, 0)
		if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EPERM) { // only an explicit 0777 is then taken for a new one
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("set the owner and mode of the volume: %w", err)
	}
	return nil
}
