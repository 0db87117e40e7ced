package journalfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// keepID is (uid_t)-1, which tells chown not to change the owner or the group.
const keepID = ^uint32(0)

func (fs *fileSystem) getAttr(r *fusedev.Request) error {
	return fs.use(r.NodeId, unix.O_PATH, func(fd int) error { return describe(fd, r.Out[fuse.AttrOut]()) })
}

// statx is getAttr with the birth time.
func (fs *fileSystem) statx(r *fusedev.Request) error {
	return fs.use(r.NodeId, unix.O_PATH, func(fd int) error {
		var st unix.Statx_t
		err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &st)
		out := r.Out[fuse.StatxOut]()
		out.FromStatx(&st)
		out.AttrValid = cached
		return err
	})
}

func (fs *fileSystem) statfs(r *fusedev.Request) error {
	return fs.use(fuse.FUSE_ROOT_ID, unix.O_PATH, func(fd int) error {
		var st syscall.Statfs_t
		err := syscall.Fstatfs(fd, &st)
		r.Out[fuse.StatfsOut]().FromStatfsT(&st)
		return err
	})
}

func describe(fd int, out *fuse.AttrOut) error {
	var st syscall.Stat_t
	err := syscall.Fstat(fd, &st)
	out.Attr.FromStat(&st)
	out.AttrValid = cached
	return err
}

func (fs *fileSystem) setAttr(r *fusedev.Request) error {
	in := r.In[fuse.SetAttrIn]()
	return fs.change(r.NodeId, unix.O_PATH, func(apply gate.Maker, at string, fd int) error {
		changes := changesOf(in)
		if in.Valid&fuse.FATTR_KILL_SUIDGID != 0 || changes[0].Op == journal.Chown {
			if err := dropPrivileges(apply, at, fd, caller(r.Pid)); err != nil {
				return err
			}
		}
		for _, c := range changes {
			c.Path = at
			if err := apply(&c, fd); err != nil {
				return err
			}
		}
		return describe(fd, r.Out[fuse.AttrOut]())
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
		return keepID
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

// dropPrivileges clears the set-ID bits of a file as a write or a chown does.
func dropPrivileges(apply gate.Maker, at string, fd int, by caller) error {
	return clearSetID(apply, at, fd, func(st *unix.Stat_t) uint32 {
		switch {
		case st.Mode&unix.S_IFMT == unix.S_IFDIR:
			return 0
		case st.Mode&unix.S_ISGID != 0 && (st.Mode&unix.S_IXGRP != 0 || !by.maySetGroupID(st.Gid)):
			return unix.S_ISUID | unix.S_ISGID
		}
		return unix.S_ISUID
	})
}

// clearSetID clears the set-ID bits that lost returns.
func clearSetID(apply gate.Maker, at string, fd int, lost func(*unix.Stat_t) uint32) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&(unix.S_ISUID|unix.S_ISGID) == 0 {
		return err
	}
	mode := st.Mode &^ lost(&st)
	if mode == st.Mode {
		return nil
	}
	return apply(&journal.Change{Op: journal.Chmod, Path: at, Attr: journal.Attr{Mode: mode}}, fd)
}
