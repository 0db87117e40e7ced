package journalfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

func (fs *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return fs.inspect(in.NodeId, func(fd int) error { return describe(fd, out) })
}

func describe(fd int, out *fuse.AttrOut) error {
	var st syscall.Stat_t
	err := syscall.Fstat(fd, &st)
	out.Attr.FromStat(&st)
	out.AttrValid = cached
	return err
}

func (fs *fileSystem) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return fs.change(in.NodeId, journal.NoFile, func(apply gate.Maker, at string, fd int) error {
		for _, c := range changesOf(in) {
			c.Path = at
			if err := apply(&c, fd); err != nil {
				return err
			}
		}
		if in.Valid&fuse.FATTR_KILL_SUIDGID != 0 && in.Valid&fuse.FATTR_SIZE != 0 {
			if err := dropPrivileges(apply, at, fd); err != nil {
				return err
			}
		}
		return describe(fd, out)
	})
}

// changesOf are those of a request, in their order. One that sets nothing is how the kernel asks for the effects of a
// chown that keeps the owner.
func changesOf(in *fuse.SetAttrIn) (all []journal.Change) {
	has := func(bits uint32) bool { return in.Valid&bits != 0 }
	pick := func(bit, value uint32) uint32 {
		if has(bit) {
			return value
		}
		return ^uint32(0)
	}
	when := func(bit, now uint32, sec uint64, nsec uint32) journal.Time {
		switch {
		case has(now):
			return journal.Time{Nsec: unix.UTIME_NOW}
		case has(bit):
			return journal.Time{Sec: int64(sec), Nsec: int64(nsec)}
		}
		return journal.Time{Nsec: unix.UTIME_OMIT}
	}
	const times = fuse.FATTR_ATIME | fuse.FATTR_MTIME
	if has(fuse.FATTR_UID|fuse.FATTR_GID) || !has(fuse.FATTR_MODE|fuse.FATTR_SIZE|times) {
		owner := journal.Attr{UID: pick(fuse.FATTR_UID, in.Uid), GID: pick(fuse.FATTR_GID, in.Gid)}
		all = append(all, journal.Change{Op: journal.Chown, Attr: owner})
	}
	if has(fuse.FATTR_MODE) {
		all = append(all, journal.Change{Op: journal.Chmod, Attr: journal.Attr{Mode: in.Mode}})
	}
	if has(fuse.FATTR_SIZE) {
		all = append(all, journal.Change{Op: journal.Truncate, Length: int64(in.Size)})
	}
	// O_TRUNC sets the time even if the size stays, and the kernel leaves that to the file system.
	if has(times | fuse.FATTR_SIZE) {
		c := journal.Change{Op: journal.Touch}
		c.Attr.Atime = when(fuse.FATTR_ATIME, fuse.FATTR_ATIME_NOW, in.Atime, in.Atimensec)
		c.Attr.Mtime = when(fuse.FATTR_MTIME, fuse.FATTR_MTIME_NOW|fuse.FATTR_SIZE, in.Mtime, in.Mtimensec)
		all = append(all, c)
	}
	return all
}

// dropPrivileges clears the set-ID bits of a file that somebody without CAP_FSETID writes to.
func dropPrivileges(apply gate.Maker, at string, fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	mode := st.Mode &^ unix.S_ISUID
	if mode&unix.S_IXGRP != 0 {
		mode &^= unix.S_ISGID
	}
	if mode == st.Mode {
		return nil
	}
	return apply(&journal.Change{Op: journal.Chmod, Path: at, Attr: journal.Attr{Mode: mode}}, fd)
}

func (fs *fileSystem) GetXAttr(_ <-chan struct{}, in *fuse.InHeader, key string, to []byte) (size uint32, code fuse.Status) {
	code = fs.inspect(in.NodeId, func(fd int) error {
		n, err := unix.Getxattr(journal.Via(fd), key, to)
		size = uint32(max(n, 0))
		return err
	})
	return size, code
}

func (fs *fileSystem) ListXAttr(_ <-chan struct{}, in *fuse.InHeader, to []byte) (size uint32, code fuse.Status) {
	code = fs.inspect(in.NodeId, func(fd int) error {
		n, err := unix.Listxattr(journal.Via(fd), to)
		size = uint32(max(n, 0))
		return err
	})
	return size, code
}

func (fs *fileSystem) SetXAttr(_ <-chan struct{}, in *fuse.SetXAttrIn, key string, value []byte) fuse.Status {
	return fs.change(in.NodeId, journal.NoFile, func(apply gate.Maker, at string, fd int) error {
		return apply(&journal.Change{Op: journal.SetXattr, Path: at, Other: key, Data: value, Flags: in.Flags}, fd)
	})
}

func (fs *fileSystem) RemoveXAttr(_ <-chan struct{}, in *fuse.InHeader, key string) fuse.Status {
	return fs.change(in.NodeId, journal.NoFile, func(apply gate.Maker, at string, fd int) error {
		return apply(&journal.Change{Op: journal.RemoveXattr, Path: at, Other: key}, fd)
	})
}
