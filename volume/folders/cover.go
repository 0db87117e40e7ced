package folders

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// place is where a directory is. While that is attached, a cover has its name: a directory that only root can enter,
// with the notice and the user's own directory in it. So even without a seal, as in a copy of the disk,
// nobody takes old files for current ones.
//
// The parent may be another user's: no symlink is followed. All methods can be repeated after a crash.
type place struct {
	record *record
	parent *os.File // without what is mounted in it
	name   string
}

const notice = `This directory shows the volume of the claim %s/%s while Rookery runs on this machine.
Start Rookery to get at the files. "rookery compose down" makes it an ordinary directory again, and so
does "rookery down --folders" for all of them, also without the cluster.

If this machine's data directory was lost, "rookery compose up -d" on a new installation offers the data
that the disks still have. "rookery pools extract DISK" gets the files back from any disk
that has the volume or a copy of it. DISK is where that is mounted; this one may have it. Without Rookery,
follow .rookery-volumes-*/README.txt at the top of the disk. If no disk has it, rename this directory,
restore the claim from a backup, and run "rookery compose up -d --folders=live".

%s has files from before the last "rookery compose up". They are neither current nor complete.
`

func openDir(at int, path string) (*os.File, error) {
	how := &unix.OpenHow{Flags: unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(at, path, how)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

func openParent(path string) (*os.File, error) { return openDir(unix.AT_FDCWD, filepath.Dir(path)) }

func fd(f *os.File) int { return int(f.Fd()) }

// at calls do with a record's place.
func at(r *record, do func(place) error) error {
	parent, err := openParent(r.Path)
	if err != nil {
		return fmt.Errorf("%w: mount its disk, or put the directory back", err)
	}
	defer parent.Close()
	return within(parent, r, do)
}

// within is [at] for a parent that is open.
func within(parent *os.File, r *record, do func(place) error) error {
	tree, err := unix.OpenTree(fd(parent), "", unix.OPEN_TREE_CLONE|unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("look below the mounts in %s: %w", parent.Name(), err)
	}
	defer unix.Close(tree)
	bare, err := openDir(tree, ".")
	if err != nil {
		return err
	}
	defer bare.Close()
	return do(place{r, bare, filepath.Base(r.Path)})
}

// hidden is the name of the user's directory in the cover, and of the cover while it is made or taken apart.
func (p place) hidden() string {
	return fmt.Sprintf(".rookery-%.6x", sha256.Sum256([]byte(p.record.key())))
}

func (p place) in(dir string, do func(*os.File) error) error {
	f, err := openDir(fd(p.parent), dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return do(f)
}

func (p place) has(path string) bool {
	return unix.Fstatat(fd(p.parent), path, new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) == nil
}

func (p place) isCovered() bool { return p.has(p.name + "/" + folder.Notice) }

// files calls do with the user's own directory, which is made anew in a cover that has lost it.
func (p place) files(do func(*os.File) error) error {
	if !p.isCovered() {
		return p.in(p.name, do)
	}
	err := p.in(p.name, func(cover *os.File) error { return unix.Mkdirat(fd(cover), p.hidden(), 0o755) })
	if err != nil && err != unix.EEXIST {
		return err
	}
	return p.in(p.name+"/"+p.hidden(), do)
}

// move renames durably, and replaces nothing.
func move(from *os.File, old string, to *os.File, name string) error {
	err := unix.Renameat2(fd(from), old, fd(to), name, unix.RENAME_NOREPLACE)
	if err == unix.EINVAL { // ZFS before 2.2. A directory replaces only an empty one anyway
		err = unix.Renameat(fd(from), old, fd(to), name)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: old, New: name, Err: err}
	}
	return cmp.Or(to.Sync(), from.Sync())
}

// removeEmpty removes an empty directory, and tells whether nothing has the name then.
func removeEmpty(dir *os.File, name string) bool {
	err := unix.Unlinkat(fd(dir), name, unix.AT_REMOVEDIR)
	return err == nil || err == unix.ENOENT
}

// keep moves what dir has under a name beside the folder, unless that is nothing or an empty directory.
func (p place) keep(dir *os.File, name string) error {
	if removeEmpty(dir, name) {
		return nil
	}
	kept, err := p.record.nextKept()
	if err != nil {
		return err
	}
	return move(dir, name, p.parent, kept)
}

// keepFiles takes the user's own directory out of the cover, as a version that has lost a conflict.
func (p place) keepFiles() error {
	return p.in(p.name, func(cover *os.File) error { return p.keep(cover, p.hidden()) })
}

// keepCopy keeps the directory that fill makes, once that is whole.
func (p place) keepCopy(fill func(*os.File) error) error {
	name := p.hidden() + "-copy"
	if err := unix.Mkdirat(fd(p.parent), name, 0o700); err != nil && err != unix.EEXIST {
		return fmt.Errorf("make a directory beside it: %w", err)
	}
	if err := p.in(name, fill); err != nil {
		return errors.Join(fmt.Errorf("keep the volume's files beside it: %w", err), os.RemoveAll(filepath.Join(beneath.Self(fd(p.parent)), name)))
	}
	return p.keep(p.parent, name)
}

// strays are what was written to a cover while nothing was mounted on it.
func (p place) strays(cover *os.File) ([]string, error) {
	names, err := cover.Readdirnames(0)
	return slices.DeleteFunc(names, func(name string) bool { return name == folder.Notice || name == p.hidden() }), err
}

// adoptStrays moves those whose names are free into the directory that has just taken the cover's place.
func (p place) adoptStrays(cover *os.File) error {
	names, err := p.strays(cover)
	for _, name := range names {
		if !p.has(p.name + "/" + name) {
			err = errors.Join(err, p.in(p.name, func(files *os.File) error { return move(cover, name, files, name) }))
		}
	}
	return err
}

// keepStrays moves them beside the folder.
func (p place) keepStrays(cover *os.File) error {
	names, err := p.strays(cover)
	if err != nil || len(names) == 0 {
		return err
	}
	kept, err := p.record.nextKept()
	if err := cmp.Or(err, unix.Mkdirat(fd(p.parent), kept, 0o700)); err != nil {
		return err
	}
	return p.in(kept, func(to *os.File) (err error) {
		for _, name := range names {
			err = errors.Join(err, move(cover, name, to, name))
		}
		return err
	})
}

// install gives something the folder's name, which somebody may have taken while it was free.
func (p place) install(from *os.File) error {
	if err := p.keep(p.parent, p.name); err != nil {
		return err
	}
	return move(from, p.hidden(), p.parent, p.name)
}

func (p place) cover() error {
	if p.isCovered() {
		return nil
	}
	if err := unix.Mkdirat(fd(p.parent), p.hidden(), 0); err != nil && err != unix.EEXIST {
		return fmt.Errorf("make a directory beside it: %w", err)
	}
	return p.in(p.hidden(), func(cover *os.File) error {
		note, err := create(cover, folder.Notice)
		if err == nil {
			_, err = note.WriteString(p.usualNotice())
			err = errors.Join(err, note.Sync(), note.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if !p.has(p.hidden() + "/" + p.hidden()) {
			if err := move(p.parent, p.name, cover, p.hidden()); err != nil {
				return err
			}
		}
		return p.install(p.parent)
	})
}

func create(dir *os.File, name string) (*os.File, error) {
	return os.OpenFile(filepath.Join(beneath.Self(fd(dir)), name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// uncover undoes any part of cover. Nothing may be mounted on the folder.
func (p place) uncover() error {
	if p.isCovered() {
		if err := move(p.parent, p.name, p.parent, p.hidden()); err != nil {
			return err
		}
	}
	if !p.has(p.hidden()) {
		return nil
	}
	return p.in(p.hidden(), func(cover *os.File) error {
		if p.has(p.hidden() + "/" + p.hidden()) {
			if err := p.install(cover); err != nil {
				return err
			}
			if err := p.adoptStrays(cover); err != nil {
				return err
			}
		}
		if err := unix.Unlinkat(fd(cover), folder.Notice, 0); err != nil && err != unix.ENOENT {
			return err
		}
		return p.keep(p.parent, p.hidden())
	})
}
