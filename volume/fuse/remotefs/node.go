package remotefs

import (
	"context"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// node is a file of any type. Its exported methods implement the interfaces of package fs.
type node struct {
	fs.Inode
	link    *link
	single  string                    // of a root: its path, if it is a file
	locking sync.Mutex                // is held while a lock is changed
	head    atomic.Pointer[indexHead] // of SQLite's WAL index

	mu      sync.Mutex
	last    *seen   // nil only for the root
	files   []*file // that are open
	holders []holder
}

// seen is the newest attributes of a node.
type seen struct {
	Meta
	asked
}

func (n *node) path(name string) string { return path.Join(n.single, n.Path(n.Root()), name) }

func (n *node) latest() *seen {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last
}

// anyFile is for calls such as fchmod, which come without their file. That may have lost its name.
func (n *node) anyFile() fs.FileHandle {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expire()
	if i := slices.IndexFunc(n.files, func(f *file) bool { return !f.lost }); i >= 0 {
		return n.files[i]
	}
	return nil
}

func (n *node) saw(a *answer, m Meta) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil || !a.at.Before(n.last.at) {
		n.last = &seen{m, a.asked}
	}
}

func (n *node) identity(s *session) *identity {
	if n.IsRoot() {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	then := n.last.session
	return &identity{Attr: n.last.Attr, Moved: then.tenure != s.tenure, Intact: len(n.files) > 0 && then.losses == s.losses}
}

// ask sends a request about the node itself, through a handle if that is a file.
func (n *node) ask(handle fs.FileHandle, q request) (*answer, syscall.Errno) {
	f, open := handle.(*file)
	if open {
		q.Handle, q.Access = f.handle, int(f.flags&unix.O_ACCMODE)
	}
	a, errno := n.link.call(func(s *session) *request {
		if open && q.Op != opStat && n.lost(f) { // package fs lends any open file to a stat
			return nil
		}
		if open && q.Op != opStat && n.single != "" && f.opened != nil && f.opened.tenure != s.tenure { // a root has no identity
			return nil
		}
		q.Path, q.Expect = n.path(""), n.identity(s)
		return &q
	})
	if errno == 0 {
		n.saw(a, a.Meta)
	}
	return a, errno
}

// askBelow sends a request about a name in the directory.
func (n *node) askBelow(name string, q request) (*answer, syscall.Errno) {
	return n.link.call(func(*session) *request {
		q.Path = n.path(name)
		return &q
	})
}

// child is the node of an entry. Working directories and open files keep theirs when the volume moves.
func (n *node) child(ctx context.Context, name string, a *answer, m Meta, out *fuse.EntryOut) *fs.Inode {
	inode, attr := n.GetChild(name), m.Attr
	if inode == nil || !inode.Operations().(*node).identity(a.session).matches(attr) {
		inode = n.NewInode(ctx, &node{link: n.link}, fs.StableAttr{Mode: attr.Mode, Ino: attr.Ino})
	}
	inode.Operations().(*node).saw(a, m)
	out.Attr = attr
	return inode
}

func (n *node) entry(ctx context.Context, name string, q request, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if caller, ok := fuse.FromContext(ctx); ok {
		q.New.Owner = caller.Owner
	}
	a, errno := n.askBelow(name, q)
	if errno != 0 {
		return nil, errno
	}
	if q.Op == opMake {
		n.RmChild(name)
	}
	return n.child(ctx, name, a, a.Meta, out), 0
}

func (n *node) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.entry(ctx, name, request{Op: opStat}, out)
}

func (n *node) Mknod(ctx context.Context, name string, mode, dev uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.entry(ctx, name, request{Op: opMake, New: fuse.Attr{Mode: mode, Rdev: dev}}, out)
}

func (n *node) Mkdir(ctx context.Context, name string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.Mknod(ctx, name, mode|unix.S_IFDIR, 0, out)
}

func (n *node) Symlink(ctx context.Context, target, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.entry(ctx, name, request{Op: opMake, To: target, New: fuse.Attr{Mode: unix.S_IFLNK}}, out)
}

func (n *node) Link(_ context.Context, to fs.InodeEmbedder, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	a, errno := to.(*node).ask(nil, request{Op: opLink, To: n.path(name)})
	if errno == 0 {
		out.Attr = a.Attr
	}
	return to.EmbeddedInode(), errno
}

func status(_ *answer, errno syscall.Errno) syscall.Errno { return errno }

func (n *node) Unlink(_ context.Context, name string) syscall.Errno {
	return status(n.askBelow(name, request{Op: opRemove}))
}

func (n *node) Rmdir(_ context.Context, name string) syscall.Errno {
	return status(n.askBelow(name, request{Op: opRemove, Flags: unix.AT_REMOVEDIR}))
}

func (n *node) Rename(_ context.Context, old string, dir fs.InodeEmbedder, name string, flags uint32) syscall.Errno {
	return status(n.askBelow(old, request{Op: opRename, To: dir.(*node).path(name), Flags: int(flags)}))
}

func (n *node) Readlink(context.Context) ([]byte, syscall.Errno) {
	a, errno := n.ask(nil, request{Op: opReadlink})
	if errno != 0 {
		return nil, errno
	}
	return a.data, 0
}

// Access is asked only where no other user is let in. Who has mounted the volume has the rights of root.
func (n *node) Access(_ context.Context, mask uint32) syscall.Errno {
	if mask&unix.X_OK != 0 && !n.IsDir() && n.latest().Attr.Mode&0o111 == 0 {
		return unix.EACCES
	}
	return 0
}

func (n *node) Getattr(_ context.Context, f fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	if last := n.latest(); last != nil && last.fresh() {
		out.Attr = last.Attr
		return 0
	}
	if n.IsRoot() && n.link.alsoDown() {
		return unix.EHOSTDOWN
	}
	a, errno := n.ask(f, request{Op: opStat})
	if errno == 0 {
		out.Attr = a.Attr
	}
	return errno
}

func (n *node) Setattr(_ context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if f == nil {
		f = n.anyFile()
	}
	a, errno := n.ask(f, request{Op: opSetattr, Set: in.SetAttrInCommon})
	if errno == 0 {
		out.Attr, out.Ino = a.Attr, n.StableAttr().Ino
	}
	return errno
}

func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	if n.link.alsoDown() {
		return unix.EHOSTDOWN
	}
	a, errno := n.link.call(func(*session) *request { return &request{Op: opStatfs} })
	if errno == 0 {
		*out = *a.Statfs
	}
	return errno
}
