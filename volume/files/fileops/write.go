package fileops

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Write carries out Put, Chown, Mkdir or Delete durably, and describes the path afterwards. A file that exists is written in
// place, because containers bind single files by inode; if Body fails it is left Torn. Calls must not overlap.
func Write(dir string, r Request) (File, error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return File{}, err
	}
	defer d.Close()
	if err := withinQuota(func() error { return d.In(r.Path, r.change) }); err != nil {
		return File{}, err
	}
	return Describe(dir, r.Path)
}

// withinQuota runs do without the capabilities by which root exceeds a quota of ext4, and keeps a file setuid.
func withinQuota(do func() error) error {
	return without(1<<unix.CAP_SYS_RESOURCE|1<<unix.CAP_FSETID, do)
}

func without(capabilities uint32, do func() error) error {
	runtime.LockOSThread() // capabilities are a thread's
	defer runtime.UnlockOSThread()
	header, all := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &all[0]); err != nil {
		return fmt.Errorf("read capabilities: %w", err)
	}
	fewer := all
	fewer[0].Effective &^= capabilities
	if err := unix.Capset(&header, &fewer[0]); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return errors.Join(do(), unix.Capset(&header, &all[0]))
}

func (r Request) change(dir int, name string) error {
	at := beneath.Self(dir)
	parent, err := stat(dir)
	if err != nil || parent.Kind != "directory" {
		return cmp.Or[error](err, unix.ENOTDIR)
	}
	old, err := Describe(at, name)
	if r.Op != Mkdir {
		err = cmp.Or(err, r.check(old))
	}
	switch {
	case err != nil:
	case r.Op == Delete && old.Kind == "directory":
		err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
	case r.Op == Delete:
		err = unix.Unlinkat(dir, name, 0)
	case r.Op == Chown:
		return on(at, name, func(fd int) error { return beneath.Regular(fd, os.O_RDONLY, r.chown) })
	case r.Op == Mkdir:
		if err = unix.Mkdirat(dir, name, 0o700); err == nil {
			err = on(at, name, Meta{UID: parent.UID, GID: parent.GID, Mode: parent.Mode}.Apply)
		}
	case old.Kind == "":
		r.Meta = cmp.Or(r.Meta, &Meta{UID: parent.UID, GID: parent.GID, Mode: parent.Mode & 0o664})
		err = r.create(dir, name)
	default:
		return on(at, name, func(fd int) error { return beneath.Regular(fd, os.O_RDWR, r.overwrite) })
	}
	if err != nil {
		return err
	}
	return durable.SyncDir(at)
}

func (r Request) chown(f *os.File) error {
	if r.Meta == nil {
		return unix.EINVAL
	}
	return cmp.Or(Meta{UID: r.Meta.UID, GID: r.Meta.GID, Mode: r.Meta.Mode}.Apply(int(f.Fd())), f.Sync())
}

// create gives the file its name when it is whole.
func (r Request) create(dir int, name string) error {
	fd, err := unix.Openat(dir, ".", unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	if err := r.Fill(f); err != nil {
		return err
	}
	if err = unix.Linkat(unix.AT_FDCWD, beneath.Self(fd), dir, name, unix.AT_SYMLINK_FOLLOW); err == unix.EEXIST {
		return ErrChanged
	}
	return err
}

func (r Request) overwrite(f *os.File) error {
	fd := int(f.Fd())
	if err := reserve(fd, r.Size); err != nil {
		return err
	}
	before, err := describe(fd)
	if err != nil {
		return err
	}
	if err := cmp.Or(unix.Fsetxattr(fd, tornAttr, []byte("1"), 0), f.Sync()); err != nil {
		return fmt.Errorf("mark the file with an extended attribute: %w", err)
	}
	now, err := stat(fd) // that sync may have taken seconds
	if err == nil && r.IfMatch != "" && !now.Modified.Equal(before.Modified) {
		err = ErrChanged
	}
	if err == nil {
		if err := r.Fill(f); err != nil {
			return fmt.Errorf("the file is partly written, so write it again: %w", err)
		}
	} else if before.Torn {
		return err
	}
	return errors.Join(err, unix.Fremovexattr(fd, tornAttr), f.Sync())
}

// reserve allocates what a file grows by, so that a full volume refuses before the content is touched.
func reserve(fd int, size int64) error {
	old, err := stat(fd)
	if err != nil || size <= old.Size {
		return err
	}
	full := unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, old.Size, size-old.Size)
	if full == nil || full == unix.EOPNOTSUPP {
		return nil
	}
	if old, err = stat(fd); err == nil {
		err = unix.Ftruncate(fd, old.Size) // frees the part that it got
	}
	return errors.Join(full, err)
}

// Fill gives an open file the Body and the Meta of a Put, durably.
// It writes only the blocks that differ: the others stay shared with snapshots, and are not replicated again.
func (r Request) Fill(f *os.File) error {
	const block = 64 << 10
	want, have := make([]byte, block), make([]byte, block)
	for at := int64(0); at < r.Size; at += block {
		want = want[:min(block, r.Size-at)]
		if _, err := io.ReadFull(r.Body, want); err != nil {
			return err
		}
		if _, err := f.ReadAt(have[:len(want)], at); err == nil && bytes.HasPrefix(have, want) {
			continue
		}
		if _, err := f.WriteAt(want, at); err != nil {
			return errors.Unwrap(err) // without the path in /proc
		}
	}
	err := f.Truncate(r.Size)
	if err == nil && r.Meta != nil {
		err = r.Meta.Apply(int(f.Fd()))
	}
	return cmp.Or(err, f.Sync())
}

// Apply sets the owner and the mode of what fd refers to, and Stamp and Modified unless they are zero.
func (m Meta) Apply(fd int) error {
	if m.Stamp != "" {
		if err := unix.Setxattr(beneath.Self(fd), stampAttr, []byte(m.Stamp), 0); err != nil {
			return fmt.Errorf("set an extended attribute: %w", err)
		}
	}
	if err := unix.Fchownat(fd, "", int(m.UID), int(m.GID), unix.AT_EMPTY_PATH); err != nil {
		return fmt.Errorf("set the owner: %w", err)
	}
	if err := unix.Chmod(beneath.Self(fd), m.Mode&0o777); err != nil {
		return fmt.Errorf("set the mode: %w", err)
	}
	if m.Modified.IsZero() || m.Modified.After(time.Now()) { // the next write would seem to go back in time
		return nil
	}
	return beneath.SetTimes(fd, m.Modified, m.Modified)
}
