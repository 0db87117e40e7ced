package journalfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

func (fs *fileSystem) lookup(r *fusedev.Request) error {
	base, _ := r.Name[fuse.InHeader]()
	return fs.use(r.NodeId, unix.O_PATH, func(dir int) error {
		out := r.Out[fuse.EntryOut]()
		if err := fs.withPaths(func() error { return fs.enter(r.NodeId, dir, base, out) }); err != unix.ENOENT {
			return err
		}
		out.EntryValid = cached // the node ID 0 stands for a missing name
		return nil
	})
}

// enter tells the kernel of a name in a directory, which has an ID and a descriptor. The name must not be removed or
// changed meanwhile.
func (fs *fileSystem) enter(id uint64, dir int, base string, out *fuse.EntryOut) error {
	fd, err := unix.Openat(dir, base, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return err
	}
	*out = entryOf(fs.nodes.add(id, base, inodeOf(&st)), &st)
	return nil
}

func entryOf(id uint64, st *syscall.Stat_t) fuse.EntryOut {
	out := fuse.EntryOut{NodeId: id, EntryValid: cached, AttrValid: cached}
	out.Attr.FromStat(st)
	return out
}

// A pinned file is about to lose a name. Its descriptor keeps it for programs that have it open.
type pinned struct {
	path  string
	fd    int
	inode inode
}

// pin opens a name in a directory. The caller passes the descriptor to the table or to [share.close]. The path is set
// whenever the directory exists.
func (fs *fileSystem) pin(dir uint64, base string) (p pinned, err error) {
	if p.path, err = fs.nodes.child(dir, base); err != nil {
		return p, err
	}
	if p.fd, err = fs.descriptors.keep(func() (int, error) { return fs.volume.Tree.Open(p.path, unix.O_PATH) }); err != nil {
		return p, err
	}
	var st syscall.Stat_t
	if err = syscall.Fstat(p.fd, &st); err != nil {
		fs.descriptors.close(p.fd)
	}
	p.inode = inodeOf(&st)
	return p, err
}

// changeNames calls do as a change, while no path is in use.
func (fs *fileSystem) changeNames(do func(gate.Maker) error) error {
	return fs.volume.Change(func(apply gate.Maker) error {
		fs.names.Lock()
		defer fs.names.Unlock()
		return do(apply)
	})
}

func (fs *fileSystem) remove(r *fusedev.Request) error {
	base, _ := r.Name[fuse.InHeader]()
	c := journal.Change{Op: journal.Remove}
	if r.Op() == fusedev.Rmdir {
		c.Flags = unix.AT_REMOVEDIR
	}
	return fs.changeNames(func(apply gate.Maker) error {
		file, err := fs.pin(r.NodeId, base)
		if err != nil {
			return err
		}
		c.Path = file.path
		if err := apply(&c, journal.NoFile); err != nil {
			fs.descriptors.close(file.fd)
			return err
		}
		fs.nodes.move(file.inode, file.fd, r.NodeId, base, 0, "")
		return nil
	})
}

func (fs *fileSystem) rename(r *fusedev.Request) error {
	from, toDir, to, flags := renameOf(r)
	var owner fuse.Owner // of a whiteout; the kernel sends a valid owner only with requests that create a file
	if flags&unix.RENAME_WHITEOUT != 0 {
		owner = r.Owner
	}
	return fs.changeNames(func(apply gate.Maker) error {
		source, err := fs.pin(r.NodeId, from)
		if err != nil {
			return err
		}
		target, err := fs.pin(toDir, to)
		replaces := err == nil
		if replaces || err == unix.ENOENT && target.path != "" {
			c := journal.Change{Op: journal.Rename, Path: source.path, Other: target.path, Flags: flags}
			err = withOwner(owner, func() error { return apply(&c, journal.NoFile) })
		}
		if err != nil || source.inode == target.inode { // two names of one file both stay
			if fs.descriptors.close(source.fd); replaces {
				fs.descriptors.close(target.fd)
			}
			return err
		}
		fs.nodes.move(source.inode, source.fd, r.NodeId, from, toDir, to)
		if flags&unix.RENAME_EXCHANGE != 0 {
			fs.nodes.move(target.inode, target.fd, toDir, to, r.NodeId, from)
		} else if replaces {
			fs.nodes.move(target.inode, target.fd, toDir, to, 0, "")
		}
		if flags&unix.RENAME_WHITEOUT == 0 {
			return nil
		}
		// This changes nothing, but gives the replay the whiteout's owner and times.
		return apply(&journal.Change{Op: journal.Chown, Path: source.path, Attr: journal.Attr{UID: keepID, GID: keepID}}, journal.NoFile)
	})
}

// renameOf parses a RENAME or RENAME2 request.
func renameOf(r *fusedev.Request) (from string, toDir uint64, to string, flags uint32) {
	if r.Op() == fusedev.Rename {
		from, to = r.Names[fuse.Rename1In]()
		return from, r.In[fuse.Rename1In]().Newdir, to, 0
	}
	in := r.In[fuse.RenameIn]()
	from, to = r.Names[fuse.RenameIn]()
	return from, in.Newdir, to, in.Flags
}

func (fs *fileSystem) readlink(r *fusedev.Request) error {
	return fs.use(r.NodeId, unix.O_PATH, func(fd int) error {
		target := r.Buffer(unix.PathMax)
		n, err := unix.Readlinkat(fd, "", target)
		r.Reply(target[:max(n, 0)])
		return err
	})
}
