// Package dirsync makes one directory equal to another, and recognizes a tree that has not changed. Others may write
// to either meanwhile: it follows no symlink, crosses no mount point, and changes no file that has a second name.
// cmd/mount runs it between a live folder and the mount of its volume. See docs/design/mounts.md.
package dirsync

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
)

type mirror struct {
	comparer
	since  int64
	hollow bool // see [Outline]
	target *entry
	copies map[inode]copied // of the source's files with several names
	taken  map[inode]bool   // the target's files with several names that are some file's copy already
}

type copied struct {
	path  string
	inode inode
}

// Run makes target equal to source and durable, like rsync -aHAXS --delete --numeric-ids without sockets. A file is
// not read if its size and modification time agree and its source's ctime is before since, in Unix seconds.
// A target that is no volume gets no new device, and no new setuid bit, setgid bit or capability on a regular file.
// Run may be killed and repeated; until it succeeds, files of target may be missing or partly written.
func Run(source, target *os.File, since int64) error {
	return (&mirror{since: since}).run(source, target)
}

// Outline is [Run], but leaves the regular files of target empty, for [Move] to fill. A privileged one that target has
// already stays.
func Outline(source, target *os.File) error { return (&mirror{hollow: true}).run(source, target) }

func (m *mirror) run(source, target *os.File) error {
	before, err := tenures(source, target)
	if err != nil {
		return err
	}
	from, unread := root(source)
	to, err := root(target)
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	if err := prune(from, to); err != nil {
		return named(".", err)
	}
	m.target, m.copies, m.taken = to, map[inode]copied{}, map[inode]bool{}
	tenure, err := tenures(target)
	if m.local = tenure == ""; err != nil {
		return err
	}
	if err := m.fill(from, to); err != nil {
		return named(".", err)
	}
	if err := remotefs.Syncfs(target); err != nil {
		return fmt.Errorf("write the copy to the disk: %w", err)
	}
	if after, err := tenures(source, target); err != nil || after != before {
		return cmp.Or(err, errors.New("the volume has moved, failed over or been restored during the copy: try again"))
	}
	return nil
}

func tenures(dirs ...*os.File) (all string, err error) {
	for _, dir := range dirs {
		tenure, err := remotefs.Tenure(dir)
		if err != nil {
			return "", fmt.Errorf("reach the %s: %w", dir.Name(), err)
		}
		all += tenure
	}
	return all, nil
}

// prune deletes from a tree what the source does not have, or has with another type.
func prune(from, to *entry) error {
	want, unread := from.list()
	have, err := to.list()
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	for name, kind := range have {
		if wanted, ok := want[name]; !ok || wanted != kind {
			err = to.remove(name)
		} else if kind.IsDir() {
			err = from.with(name, func(from *entry) error {
				return to.with(name, func(to *entry) error { return prune(from, to) })
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill finishes a copy: a directory's entries, and then any file's metadata.
func (m *mirror) fill(from, to *entry) error {
	want, unread := from.list()
	have, err := to.list()
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		_, exists := have[name]
		if err := from.with(name, func(from *entry) error { return m.place(from, to, name, exists) }); err != nil {
			return err
		}
	}
	if from.kind() != unix.S_IFDIR && (from.Nlink > 1 || to.Nlink > 1) {
		m.copies[from.inode()], m.taken[to.inode()] = copied{to.path, to.inode()}, true
		if to.Nlink > 1 { // update has found it equal
			return nil
		}
	}
	return copyMeta(from, to)
}

// place makes a name in dir a copy of from.
func (m *mirror) place(from, dir *entry, name string, exists bool) error {
	if from.kind() == unix.S_IFSOCK {
		return nil
	}
	if m.local {
		if done, err := m.dropPrivileges(from, dir, name); done || err != nil {
			return err
		}
	}
	first, linked := m.copies[from.inode()]
	if exists {
		kept := false
		err := dir.with(name, func(to *entry) (err error) {
			if linked {
				kept = to.inode() == first.inode
			} else if kept, err = m.update(from, to); kept && err == nil {
				err = m.fill(from, to)
			}
			return err
		})
		if err != nil || kept {
			return err
		}
		if err := dir.remove(name); err != nil {
			return err
		}
	}
	if !linked {
		return m.create(from, dir, name)
	}
	return m.target.with(first.path, func(to *entry) error {
		if to.inode() != first.inode {
			return errReplaced
		}
		err := unix.Linkat(unix.AT_FDCWD, beneath.Self(to.fd), dir.fd, name, unix.AT_SYMLINK_FOLLOW)
		return named(from.path, os.NewSyscallError("link", err))
	})
}

// update gives an existing file the contents of from. false: it has to be replaced.
func (m *mirror) update(from, to *entry) (bool, error) {
	if from.kind() != to.kind() || m.taken[to.inode()] || m.hollow && from.kind() == unix.S_IFREG {
		return false, nil
	}
	if to.kind() != unix.S_IFDIR && to.Nlink > 1 { // its other names may be outside the tree
		if same, err := sameMeta(from, to); err != nil || !same {
			return false, err
		}
	}
	switch {
	case from.kind() != unix.S_IFREG:
		want, unread := from.target()
		have, err := to.target()
		return want == have && from.device() == to.device(), cmp.Or(unread, err)
	case from.Size == to.Size && from.Mtime == to.Mtime && from.Ctime.Sec < m.since:
		return true, nil
	case to.Nlink == 1 && sameAccess(from, to): // else someone may have it open who must not read the new data
		if f, err := to.open(unix.O_RDWR); err == nil { // a running program, for one, can only be replaced
			return true, cmp.Or(m.patch(from, to, f), f.Close())
		}
	}
	return m.equal(from, to)
}

// create makes a copy that is private until it is whole.
func (m *mirror) create(from, dir *entry, name string) error {
	target, err := from.target()
	switch {
	case err != nil:
		return err
	case from.kind() == unix.S_IFREG:
		return m.createRegular(from, dir, name)
	case from.kind() == unix.S_IFDIR:
		err = unix.Mkdirat(dir.fd, name, 0o700)
	case from.kind() == unix.S_IFLNK:
		err = unix.Symlinkat(target, dir.fd, name)
	default:
		err = unix.Mknodat(dir.fd, name, from.kind()|0o600, int(from.device()))
	}
	if err != nil {
		return os.NewSyscallError("create", err)
	}
	return dir.with(name, func(to *entry) error {
		if to.kind() != from.kind() || to.device() != from.device() {
			return errReplaced
		}
		return m.fill(from, to)
	})
}

func (m *mirror) createRegular(from, dir *entry, name string) error {
	fd, err := unix.Openat(dir.fd, name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return os.NewSyscallError("create", err)
	}
	f, to := os.NewFile(uintptr(fd), name), &entry{fd: fd, path: from.path}
	if err = to.stat(); err == nil && !m.hollow {
		err = m.patch(from, to, f)
	}
	if err == nil {
		err = m.fill(from, to)
	}
	return cmp.Or(err, f.Close())
}
