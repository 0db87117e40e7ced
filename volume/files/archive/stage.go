package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// An archive is unpacked into a staging directory, whose rename is the commit point. That is in the volume, so its
// copies, snapshots and clones also tell whether they have all files.
const (
	unpacking = ".rookery-unpacking" // has a part of the archive
	unpacked  = ".rookery-unpacked"  // has all of it that has not been moved up yet
)

// ErrUnfinished is that a directory has nothing but what an interrupted [Stage] has left.
var ErrUnfinished = errors.New("the archive was only partly unpacked")

// Stage is [Read] for an empty directory, which gets all files or none, also over a crash: [Settle] puts them in
// their place. It reads r to its end, where checksums may be. It deletes only its own staging directory.
//
// A directory for which Settle returns [ErrUnfinished] counts as empty, and stays unfinished until a call succeeds.
// A failure leaves the directory unfinished if awaited reports that somebody waits for the files by then.
func Stage(ctx context.Context, r io.Reader, dir string, awaited func() bool) error {
	top, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	again, err := beginStaging(top)
	if err != nil {
		return err
	}
	switch err := readAndCommit(ctx, r, top); {
	case err == nil:
		return nil
	case again || awaited():
		return errors.Join(err, emptyDirectory(top, unpacking))
	default:
		return errors.Join(err, top.RemoveAll(unpacking))
	}
}

// beginStaging makes an empty staging directory, and tells whether an earlier attempt had left one.
func beginStaging(top *os.Root) (again bool, err error) {
	dir, err := top.Open(".")
	if err != nil {
		return false, err
	}
	defer dir.Close()
	switch name, err := occupant(dir); {
	case errors.Is(err, ErrUnfinished):
		return true, errors.Join(removeDefaultACL(dir), emptyDirectory(top, unpacking))
	case err != nil:
		return false, err
	case name != "":
		return false, fmt.Errorf("the volume has files already (%s): use a new claim", name)
	}
	if err := removeDefaultACL(dir); err != nil {
		return false, err
	}
	if err := top.Mkdir(unpacking, 0o700); err != nil {
		return false, err
	}
	return false, dir.Sync()
}

// occupant names a file in a directory; "": it is empty. The error is [ErrUnfinished] if it has only a staging
// directory. Beside other files that means nothing: an earlier version has given them to a pod.
func occupant(dir *os.File) (string, error) {
	there, err := dir.ReadDir(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	for _, e := range there {
		if e.Name() != unpacking || !e.IsDir() {
			return e.Name(), nil
		}
	}
	if len(there) > 0 {
		return "", ErrUnfinished
	}
	return "", nil
}

func emptyDirectory(top *os.Root, name string) error {
	there, err := fs.ReadDir(top.FS(), name)
	for _, e := range there {
		err = errors.Join(err, top.RemoveAll(filepath.Join(name, e.Name())))
	}
	return err
}

// readAndCommit unpacks the archive into the staging directory, and commits that when all is on the disk.
func readAndCommit(ctx context.Context, r io.Reader, top *os.Root) error {
	staging, err := top.OpenRoot(unpacking)
	if err != nil {
		return err
	}
	defer staging.Close()
	own, err := readInto(ctx, r, staging)
	if err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	for _, name := range []string{unpacking, unpacked} {
		if _, err := staging.Lstat(name); err == nil {
			return fmt.Errorf("the archive has %s, which an unfinished import has left: make it without that", name)
		}
	}
	if err := (&reader{root: top}).describeDirs(ctx, own); err != nil {
		return err
	}
	return top.Rename(unpacking, unpacked)
}

// Settle moves the files that [Stage] or [Seed] has committed into the directory, if there are any. The error is
// [ErrUnfinished] if Stage was interrupted. Settle never deletes or replaces a file of the directory, and may be called
// concurrently and after a crash.
func Settle(dir string) error {
	top, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	if _, err := occupant(top); err != nil {
		return err
	}
	return errors.Join(settle(top, unpacked), settle(top, seeded))
}

// Staged tells whether [Settle] may have something to do in a directory, or to refuse.
func Staged(dir string) bool {
	return slices.ContainsFunc([]string{unpacking, unpacked, seeded}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// settle moves the files of a staging directory up, if there is one of that name.
func settle(top *os.File, staging string) error {
	fd, err := unix.Openat(int(top.Fd()), staging, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	if err == nil {
		staged := os.NewFile(uintptr(fd), staging)
		defer staged.Close()
		err = moveUp(staged, top)
	}
	if err != nil {
		return fmt.Errorf("move the files of an archive out of %s: %w", filepath.Join(top.Name(), staging), err)
	}
	return nil
}

// moveUp moves all that is staged into the top directory, which gets the times of the staging directory.
func moveUp(staged, top *os.File) error {
	from, to := int(staged.Fd()), int(top.Fd())
	if err := unix.Flock(from, unix.LOCK_EX); err != nil {
		return err
	}
	if err := unix.Faccessat(to, staged.Name(), unix.F_OK, 0); errors.Is(err, unix.ENOENT) {
		return nil // whoever had the lock has done it
	}
	accessed, modified, err := beneath.Times(from)
	if err := errors.Join(err, unix.Syncfs(to)); err != nil { // the commit is on the disk before any move
		return err
	}
	names, err := staged.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		err := renameNew(from, to, name)
		if errors.Is(err, unix.EEXIST) && staged.Name() == seeded { // a pod has written its own, which counts
			err = os.RemoveAll(filepath.Join(beneath.Self(from), name))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := unix.Unlinkat(to, staged.Name(), unix.AT_REMOVEDIR); err != nil {
		return err
	}
	return errors.Join(beneath.SetTimes(to, accessed, modified), unix.Syncfs(to))
}

// renameNew moves a file into another directory, unless that has one of the name.
func renameNew(from, to int, name string) error {
	err := unix.Renameat2(from, name, to, name, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) { // ZFS before 2.2 lacks the flag; the kernel has found the name free by then
		return unix.Renameat(from, name, to, name)
	}
	return err
}
