package remotefs

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/mountwire"
)

// Mount mounts what dial leads to, once that has answered. dial is called again, one call at a time, whenever the
// connection is lost and needed.
func Mount(job mountwire.Job, dial func() (io.ReadWriteCloser, error), log *slog.Logger) (*fuse.Server, error) {
	l := &link{dial: dial, log: log}
	first := l.begin(patience)
	if <-first.done; first.err != nil {
		return nil, first.err
	}
	cached := time.Second // so long may a pod's change go unseen, except in a file that is opened
	options := &fs.Options{
		EntryTimeout: &cached, AttrTimeout: &cached, NullPermissions: true, RootStableAttr: &fs.StableAttr{Ino: 1},
		MountOptions: fuse.MountOptions{
			Name: "rookery", FsName: job.Source, Options: []string{"nosuid", "nodev"}, AllowOther: job.AllowOther,
			DirectMountStrict: unix.Geteuid() == 0, MaxWrite: maxData, DisableXAttrs: true, DisableSplice: true,
		},
	}
	if job.AllowOther {
		options.Options = append(options.Options, "default_permissions")
	}
	if job.ReadOnly {
		options.Options, options.DirectMountFlags = append(options.Options, "ro"), unix.MS_RDONLY
	}
	server, err := fs.Mount(job.Dir, &node{link: l}, options)
	if err != nil {
		return nil, fmt.Errorf("%w; this needs /dev/fuse, and root or the package fuse3", err)
	}
	return server, nil
}

// node is a file of any type. Its exported methods implement the interfaces of package fs.
type node struct {
	fs.Inode
	link *link

	mu    sync.Mutex
	last  *answer // the newest with its attributes; nil only for the root
	files []*file // that are open
}

func (n *node) path(name string) string { return path.Join(n.Path(n.Root()), name) }

func (n *node) latest() *answer {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last
}

func (n *node) saw(a *answer, attr fuse.Attr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil || !a.at.Before(n.last.at) {
		n.last = &answer{reply: reply{Attr: attr}, session: a.session, at: a.at, changes: a.changes}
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
	if f, ok := handle.(*file); ok {
		q.Handle, q.Access = f.handle, int(f.flags&unix.O_ACCMODE)
	}
	a, errno := n.link.call(func(s *session) *request {
		q.Path, q.Expect = n.path(""), n.identity(s)
		return &q
	})
	if errno == 0 {
		n.saw(a, a.Attr)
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
func (n *node) child(ctx context.Context, name string, a *answer, attr fuse.Attr, out *fuse.EntryOut) *fs.Inode {
	inode := n.GetChild(name)
	if inode == nil || !inode.Operations().(*node).identity(a.session).matches(attr) {
		inode = n.NewInode(ctx, &node{link: n.link}, fs.StableAttr{Mode: attr.Mode, Ino: attr.Ino})
	}
	inode.Operations().(*node).saw(a, attr)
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
	return n.child(ctx, name, a, a.Attr, out), 0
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

func (n *node) Getattr(_ context.Context, f fs.FileHandle, out *fuse.AttrOut) (errno syscall.Errno) {
	a := n.latest()
	if a == nil || !a.fresh() {
		a, errno = n.ask(f, request{Op: opStat})
	}
	if errno == 0 {
		out.Attr = a.Attr
	}
	return errno
}

func (n *node) Setattr(_ context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	n.mu.Lock()
	if f == nil && len(n.files) > 0 { // fchmod comes without its file, which may have lost its name
		f = n.files[0]
	}
	n.mu.Unlock()
	a, errno := n.ask(f, request{Op: opSetattr, Set: in.SetAttrInCommon})
	if errno == 0 {
		out.Attr, out.Ino = a.Attr, n.StableAttr().Ino
	}
	return errno
}

func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	a, errno := n.link.call(func(*session) *request { return &request{Op: opStatfs} })
	if errno == 0 {
		*out = *a.Statfs
	}
	return errno
}
