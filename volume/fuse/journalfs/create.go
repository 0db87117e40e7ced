package journalfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// create makes a file, a directory or a symbolic link that belongs to the caller.
func (fs *fileSystem) create(r *fusedev.Request) error {
	base, c, umask := creationOf(r)
	return fs.change(r.NodeId, unix.O_PATH, func(apply gate.Maker, _ string, dir int) (err error) {
		if c.Path, err = fs.nodes.child(r.NodeId, base); err != nil {
			return err
		}
		c.Attr.Mode = masked(dir, c.Attr.Mode, umask)
		if err := withOwner(r.Owner, func() error { return apply(&c, journal.NoFile) }); err != nil {
			return err
		}
		return fs.enter(r.NodeId, dir, base, r.Out[fuse.EntryOut]())
	})
}

// creationOf reads MKNOD, MKDIR or SYMLINK. The change has its mode before the umask, and no path yet.
func creationOf(r *fusedev.Request) (base string, c journal.Change, umask uint32) {
	switch c.Op = journal.Create; r.Op() {
	case fusedev.Mknod:
		in := r.In[fuse.MknodIn]()
		base, _ = r.Name[fuse.MknodIn]()
		c.Attr.Mode, c.Offset, umask = in.Mode, int64(in.Rdev), in.Umask
	case fusedev.Mkdir:
		in := r.In[fuse.MkdirIn]()
		base, _ = r.Name[fuse.MkdirIn]()
		c.Attr.Mode, umask = in.Mode|unix.S_IFDIR, in.Umask
	default:
		base, c.Other = r.Names[fuse.InHeader]()
		c.Attr.Mode = unix.S_IFLNK
	}
	return base, c, umask
}

// tmpfile makes a file without a name. The journal learns of the file when it gets a name.
func (fs *fileSystem) tmpfile(r *fusedev.Request) error {
	in := r.In[fuse.CreateIn]()
	return fs.change(r.NodeId, unix.O_PATH, func(_ gate.Maker, _ string, dir int) error {
		mode := masked(dir, in.Mode&^unix.S_IFMT, in.Umask)
		pin, err := fs.descriptors.keep(func() (fd int, err error) {
			err = withOwner(r.Owner, func() (err error) {
				fd, err = unix.Openat(dir, ".", unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, mode)
				return err
			})
			return fd, err
		})
		if err != nil {
			return err
		}
		var st syscall.Stat_t
		if err := syscall.Fstat(pin, &st); err != nil {
			fs.descriptors.close(pin)
			return err
		}
		*r.Out[fuse.CreateOut]() = fuse.CreateOut{
			EntryOut: entryOf(fs.nodes.addNameless(inodeOf(&st), pin), &st), OpenOut: fuse.OpenOut{OpenFlags: fuse.FOPEN_KEEP_CACHE},
		}
		return nil
	})
}

func (fs *fileSystem) link(r *fusedev.Request) error {
	base, _ := r.Name[fuse.LinkIn]()
	return fs.change(r.In[fuse.LinkIn]().Oldnodeid, unix.O_PATH, func(apply gate.Maker, from string, file int) error {
		at, err := fs.nodes.child(r.NodeId, base)
		if err != nil {
			return err
		} else if from != "" {
			file = journal.NoFile
		}
		if err := apply(&journal.Change{Op: journal.Link, Path: at, Other: from}, file); err != nil {
			return err
		}
		return fs.use(r.NodeId, unix.O_PATH, func(dir int) error { return fs.enter(r.NodeId, dir, base, r.Out[fuse.EntryOut]()) })
	})
}

// masked applies the umask to the mode of a new file, unless its directory has a default ACL.
func masked(dir int, mode, umask uint32) uint32 {
	if mode&umask == 0 {
		return mode
	} else if _, err := unix.Getxattr(beneath.Self(dir), beneath.DefaultACL, nil); err == nil {
		return mode
	}
	return mode &^ umask
}
