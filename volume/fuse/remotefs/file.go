package remotefs

import (
	"context"
	"maps"
	"slices"
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// file is an open file. No write is held back: each returns when the volume's peer has done it.
type file struct {
	handle uint64
	flags  uint32
	whole  *answer   // of its opening, if that has all its data
	opened *session  // nil until it is
	lost   bool      // a lock of it has ended with its session; guarded by the node's mu
	index  *walIndex // nil unless SQLite has opened it as that
}

func (n *node) newFile(flags uint32) *file { return &file{handle: n.link.handles.Add(1), flags: flags} }

// opened notes a file, and returns how the kernel is to treat it.
//
// An append bypasses the cache, because pods append too. So does a WAL index that was not recognized as one, which makes
// a shared mmap of it fail: that memory would not be the pod's, and the database would be corrupted.
func (n *node) opened(f *file, name string) uint32 {
	n.link.use(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.files = append(n.files, f); f.flags&unix.O_APPEND != 0 || strings.HasSuffix(name, indexSuffix) && f.index == nil {
		return fuse.FOPEN_DIRECT_IO
	}
	return 0
}

func (n *node) Open(_ context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, before := n.newFile(flags), n.latest()
	a, errno := n.ask(f, request{Op: opOpen})
	if errno != 0 {
		return nil, 0, errno
	}
	if f.opened = a.session; n.isLiveWAL(f, a.Attr.Size) {
		n.link.release(f)
		return nil, 0, errLiveWAL
	}
	name, dir := n.Parent()
	if dir != nil {
		if errno := dir.Operations().(*node).admitIndex(f, name); errno != 0 {
			return nil, 0, errno
		}
	}
	if before == nil || a.Attr != before.Attr || a.Attr.Nlink > 1 { // the kernel would cut new data off at the old size
		_ = n.NotifyContent(-1, 0) // it fails if nothing is cached
	}
	if uint64(len(a.data)) == a.Attr.Size && f.index == nil {
		f.whole = a
	}
	return f, n.opened(f, name), 0
}

func (n *node) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (
	*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	f := n.newFile(flags)
	q := request{Op: opMake, Handle: f.handle, Access: int(flags & unix.O_ACCMODE), New: fuse.Attr{Mode: mode}}
	inode, errno := n.entry(ctx, name, q, out)
	if errno == unix.EEXIST && flags&unix.O_EXCL == 0 {
		errno = unix.ESTALE // a pod was faster: the kernel looks again, and opens that file
	}
	if errno == 0 {
		errno = n.admitIndex(f, name) // an empty index stays, for SQLite's next try
	}
	if errno != 0 {
		return nil, nil, 0, errno
	}
	return inode, f, inode.Operations().(*node).opened(f, name), 0
}

func (n *node) Read(_ context.Context, f fs.FileHandle, dest []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	if f.(*file).index != nil && offset == 0 {
		return n.readIndexHead(f.(*file), dest)
	}
	if a := f.(*file).whole; a != nil && offset < int64(len(a.data)) && a.fresh() && a.Attr == n.latest().Attr {
		return fuse.ReadResultData(dest[:copy(dest, a.data[offset:])]), 0
	}
	a, errno := n.ask(f, request{Op: opRead, Offset: offset, Size: uint32(len(dest)), data: dest[:0]})
	if errno != 0 {
		return nil, errno
	}
	return fuse.ReadResultData(a.data), 0
}

func (n *node) Write(_ context.Context, f fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	q := request{Op: opWrite, Offset: offset, data: data}
	if f.(*file).flags&unix.O_APPEND != 0 {
		q.Flags = unix.RWF_APPEND
	}
	a, errno := n.ask(f, q)
	if errno != 0 {
		return 0, errno
	}
	return a.Written, 0
}

func (n *node) Lseek(_ context.Context, f fs.FileHandle, offset uint64, whence uint32) (uint64, syscall.Errno) {
	a, errno := n.ask(f, request{Op: opSeek, Offset: int64(offset), Flags: int(whence)})
	if errno != 0 {
		return 0, errno
	}
	return uint64(a.Offset), 0
}

func (n *node) Allocate(_ context.Context, f fs.FileHandle, offset, size uint64, mode uint32) syscall.Errno {
	return status(n.ask(f, request{Op: opAllocate, Offset: int64(offset), Flags: int(mode), Set: fuse.SetAttrInCommon{Size: size}}))
}

func (n *node) Fsync(_ context.Context, f fs.FileHandle, _ uint32) syscall.Errno {
	if n.IsDir() && n.single == "" {
		f = n.newFile(unix.O_RDONLY)
		defer n.link.release(f.(*file))
	}
	return status(n.ask(f, request{Op: opSync}))
}

func (n *node) Release(_ context.Context, f fs.FileHandle) syscall.Errno {
	defer n.link.use(-1)
	n.unlock(func(h holder) bool { return h.file == f })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.files = slices.DeleteFunc(n.files, func(open *file) bool { return open == f })
	n.link.release(f.(*file))
	return 0
}

// listing is an open directory. It is read whole, because an offset means nothing on another peer.
type listing struct {
	dir   *node
	names []string           // nil: it is not read yet
	pages map[string]*answer // by name
	next  uint64
}

func (n *node) OpendirHandle(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return &listing{dir: n}, 0, 0
}

func (l *listing) read() syscall.Errno {
	f := l.dir.newFile(unix.O_RDONLY)
	defer l.dir.link.release(f)
	for in := (*session)(nil); ; {
		a, errno := l.dir.ask(f, request{Op: opList})
		if errno != 0 {
			return errno
		}
		if a.session != in { // it starts over
			in, l.pages = a.session, map[string]*answer{}
		}
		for name := range a.Entries {
			l.pages[name] = a
		}
		if len(a.Entries) < page {
			l.names = append([]string{".", ".."}, slices.Sorted(maps.Keys(l.pages))...)
			return 0
		}
	}
}

func (l *listing) Readdirent(context.Context) (*fuse.DirEntry, syscall.Errno) {
	if l.names == nil {
		if errno := l.read(); errno != 0 {
			return nil, errno
		}
	}
	if l.next >= uint64(len(l.names)) {
		return nil, 0
	}
	entry := &fuse.DirEntry{Name: l.names[l.next], Mode: unix.S_IFDIR, Off: l.next + 1}
	if a := l.pages[entry.Name]; a != nil {
		entry.Mode, entry.Ino = a.Entries[entry.Name].Attr.Mode, a.Entries[entry.Name].Attr.Ino
	}
	l.next++
	return entry, 0
}

func (l *listing) Seekdir(_ context.Context, offset uint64) syscall.Errno {
	if l.next = offset; offset == 0 {
		l.names = nil
	}
	return 0
}

// Lookup gives the kernel the attributes along with a name. If they are too old, it asks when it needs them.
func (l *listing) Lookup(ctx context.Context, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if a := l.pages[name]; a != nil && a.fresh() {
		return l.dir.child(ctx, name, a, a.Entries[name], out), 0
	}
	return nil, unix.ESTALE
}
