package journalfs

import (
	"runtime"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

func (fs *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, base string, out *fuse.EntryOut) fuse.Status {
	fs.names.RLock()
	defer fs.names.RUnlock()
	if fs.closed {
		return status(gate.ErrClosed)
	}
	return status(fs.enter(in.NodeId, base, out))
}

func (fs *fileSystem) Forget(id, lookups uint64) { fs.nodes.forget(id, lookups) }

// pin opens a name in a directory with O_PATH. The caller closes fd.
func (fs *fileSystem) pin(dir uint64, base string, st *syscall.Stat_t) (at string, fd int, err error) {
	if at, err = fs.nodes.child(dir, base); err != nil {
		return "", -1, err
	}
	if fd, err = fs.volume.Tree.Open(at, unix.O_PATH); err != nil {
		return at, -1, err
	}
	if err = syscall.Fstat(fd, st); err != nil {
		unix.Close(fd)
	}
	return at, fd, err
}

// enter tells the kernel of a name. No name may be removed or changed meanwhile.
func (fs *fileSystem) enter(dir uint64, base string, out *fuse.EntryOut) error {
	var st syscall.Stat_t
	_, fd, err := fs.pin(dir, base, &st)
	if err != nil {
		return err
	}
	out.Attr.FromStat(&st)
	out.NodeId, out.EntryValid, out.AttrValid = fs.nodes.add(dir, base, inodeOf(&st)), cached, cached
	return unix.Close(fd)
}

// create makes a file of the caller's. c has its mode before the umask.
func (fs *fileSystem) create(in *fuse.InHeader, base string, umask uint32, c journal.Change, out *fuse.EntryOut) fuse.Status {
	return status(fs.volume.Change(func(apply gate.Maker) (err error) {
		if c.Path, err = fs.nodes.child(in.NodeId, base); err != nil {
			return err
		}
		inherits := fs.inspect(in.NodeId, func(dir int) error {
			_, err := unix.Getxattr(journal.Via(dir), "system.posix_acl_default", nil)
			return err
		})
		if c.Op = journal.Create; !inherits.Ok() {
			c.Attr.Mode &^= umask
		}
		if err := as(in.Owner, func() error { return apply(&c, journal.NoFile) }); err != nil {
			return err
		}
		return fs.enter(in.NodeId, base, out)
	}))
}

// as calls do on a thread whose new files have an owner. It keeps root's capabilities: the kernel has checked the caller.
func as(owner fuse.Owner, do func() error) error {
	const noSetuidFixup = 1 << 2 // of linux/securebits.h
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_SECUREBITS, noSetuidFixup, 0, 0, 0); err != nil {
		return err
	}
	gid, _ := unix.SetfsgidRetGid(int(owner.Gid)) // these calls have no error
	uid, _ := unix.SetfsuidRetUid(int(owner.Uid))
	defer func() {
		_, _ = unix.SetfsuidRetUid(uid)
		_, _ = unix.SetfsgidRetGid(gid)
	}()
	return do()
}

func (fs *fileSystem) Mknod(_ <-chan struct{}, in *fuse.MknodIn, base string, out *fuse.EntryOut) fuse.Status {
	return fs.create(&in.InHeader, base, in.Umask, journal.Change{Attr: journal.Attr{Mode: in.Mode}, Offset: int64(in.Rdev)}, out)
}

func (fs *fileSystem) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, base string, out *fuse.EntryOut) fuse.Status {
	return fs.create(&in.InHeader, base, in.Umask, journal.Change{Attr: journal.Attr{Mode: in.Mode | unix.S_IFDIR}}, out)
}

func (fs *fileSystem) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, base string, out *fuse.EntryOut) fuse.Status {
	return fs.create(in, base, 0, journal.Change{Attr: journal.Attr{Mode: unix.S_IFLNK}, Other: target}, out)
}

func (fs *fileSystem) Create(cancel <-chan struct{}, in *fuse.CreateIn, base string, out *fuse.CreateOut) fuse.Status {
	code := fs.create(&in.InHeader, base, in.Umask, journal.Change{Attr: journal.Attr{Mode: in.Mode | unix.S_IFREG}}, &out.EntryOut)
	if !code.Ok() {
		return code
	}
	if code = fs.Open(cancel, &fuse.OpenIn{InHeader: fuse.InHeader{NodeId: out.NodeId}, Flags: in.Flags}, &out.OpenOut); !code.Ok() {
		fs.Forget(out.NodeId, 1)
	}
	return code
}

func (fs *fileSystem) Link(_ <-chan struct{}, in *fuse.LinkIn, base string, out *fuse.EntryOut) fuse.Status {
	return fs.change(in.Oldnodeid, journal.NoFile, func(apply gate.Maker, from string, _ int) error {
		at, err := fs.nodes.child(in.NodeId, base)
		if err != nil || from == "" {
			return unix.ENOENT
		}
		if err := apply(&journal.Change{Op: journal.Link, Path: at, Other: from}, journal.NoFile); err != nil {
			return err
		}
		return fs.enter(in.NodeId, base, out)
	})
}

func (fs *fileSystem) Unlink(_ <-chan struct{}, in *fuse.InHeader, base string) fuse.Status {
	return fs.remove(in.NodeId, base, 0)
}

func (fs *fileSystem) Rmdir(_ <-chan struct{}, in *fuse.InHeader, base string) fuse.Status {
	return fs.remove(in.NodeId, base, unix.AT_REMOVEDIR)
}

// rename calls do as a change, while no path is in use.
func (fs *fileSystem) rename(do func(gate.Maker) error) fuse.Status {
	return status(fs.volume.Change(func(apply gate.Maker) error {
		fs.names.Lock()
		defer fs.names.Unlock()
		return do(apply)
	}))
}

func (fs *fileSystem) remove(dir uint64, base string, flags uint32) fuse.Status {
	return fs.rename(func(apply gate.Maker) error {
		var st syscall.Stat_t
		at, pin, err := fs.pin(dir, base, &st)
		if err != nil {
			return err
		}
		if err := apply(&journal.Change{Op: journal.Remove, Path: at, Flags: flags}, journal.NoFile); err != nil {
			unix.Close(pin)
			return err
		}
		fs.nodes.move(inodeOf(&st), pin, dir, base, 0, "")
		return nil
	})
}

func (fs *fileSystem) Rename(_ <-chan struct{}, in *fuse.RenameIn, from, to string) fuse.Status {
	if in.Flags&^(unix.RENAME_NOREPLACE|unix.RENAME_EXCHANGE) != 0 {
		return fuse.EINVAL
	}
	return fs.rename(func(apply gate.Maker) error {
		var source, target syscall.Stat_t
		at, pin, err := fs.pin(in.NodeId, from, &source)
		if err != nil {
			return err
		}
		other, replaced, absent := fs.pin(in.Newdir, to, &target)
		if err = absent; absent == nil || absent == unix.ENOENT && other != "" {
			err = apply(&journal.Change{Op: journal.Rename, Path: at, Other: other, Flags: in.Flags}, journal.NoFile)
		}
		if err != nil || inodeOf(&source) == inodeOf(&target) { // two names of one file both stay
			if unix.Close(pin); absent == nil {
				unix.Close(replaced)
			}
			return err
		}
		fs.nodes.move(inodeOf(&source), pin, in.NodeId, from, in.Newdir, to)
		if in.Flags&unix.RENAME_EXCHANGE != 0 {
			fs.nodes.move(inodeOf(&target), replaced, in.Newdir, to, in.NodeId, from)
		} else if absent == nil {
			fs.nodes.move(inodeOf(&target), replaced, in.Newdir, to, 0, "")
		}
		return nil
	})
}

func (fs *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) (target []byte, code fuse.Status) {
	target = make([]byte, unix.PathMax)
	code = fs.inspect(in.NodeId, func(fd int) error {
		n, err := unix.Readlinkat(fd, "", target)
		target = target[:max(n, 0)]
		return err
	})
	return target, code
}
