package journalfs

import (
	"slices"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
)

func (fs *fileSystem) openDir(r *fusedev.Request) error {
	fd, err := fs.descriptors.keep(func() (int, error) { return fs.open(r.NodeId, unix.O_RDONLY) })
	if err != nil {
		return err
	}
	out := r.Out[fuse.OpenOut]()
	out.Fh, out.OpenFlags = uint64(fd), fuse.FOPEN_KEEP_CACHE
	if usesCache := fs.listings.add(r.NodeId, fd); usesCache {
		out.OpenFlags |= fuse.FOPEN_CACHE_DIR
	}
	return nil
}

// readDir answers READDIR and READDIRPLUS, passing on the offsets of the underlying directory. The listing needs no lock,
// because the kernel sends one request at a time for each handle.
func (fs *fileSystem) readDir(r *fusedev.Request) error {
	in := r.In[fuse.ReadIn]()
	l := fs.listings.get(in.Fh)
	if err := l.seek(in.Offset, r.Buffer(in.Size)); err != nil {
		return err
	}
	return fs.withPaths(func() error {
		r.ReplyEntries(l.entries, func(base string, out *fuse.EntryOut) {
			_ = fs.enter(r.NodeId, l.fd, base, out) // the kernel gets the error when it looks the name up
		})
		return nil
	})
}

// listings are the open directories of a volume. A handle is the descriptor of its listing.
type listings struct {
	descriptors *share

	mu   sync.Mutex
	open map[uint64]*listing
	// caching has the listing that uses the kernel's cache of a directory, by node. A second one could refill that cache
	// while the first reads from it, or complete it with outdated entries.
	caching map[uint64]*listing
}

func newListings(descriptors *share) *listings {
	return &listings{descriptors: descriptors, open: map[uint64]*listing{}, caching: map[uint64]*listing{}}
}

// add takes over the descriptor of a directory.
func (ls *listings) add(node uint64, fd int) (usesCache bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := &listing{node: node, fd: fd}
	if ls.open[uint64(fd)] = l; ls.caching[node] == nil {
		ls.caching[node] = l
	}
	return ls.caching[node] == l
}

func (ls *listings) get(handle uint64) *listing {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.open[handle]
}

func (ls *listings) close(handle uint64) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.open[handle]
	if delete(ls.open, handle); ls.caching[l.node] == l {
		delete(ls.caching, l.node)
	}
	ls.descriptors.close(l.fd)
}

// clear closes what the kernel has not released when its connection ends.
func (ls *listings) clear() {
	for handle := range ls.open {
		ls.close(handle)
	}
}

// A listing reads an open directory, if possible without lseek. btrfs omits the names that were created after the open or the
// last lseek, so that a program which replaces each file that it finds comes to an end.
//
// The kernel may use only a part of an answer, and then asks for the rest again. So a listing keeps the entries that it has read
// until the kernel has passed them.
type listing struct {
	node    uint64
	fd      int
	begun   bool
	offset  uint64 // of the first entry
	entries []fuse.DirEntry
}

// seek makes the entries begin at an offset. There are none at the end of the directory.
func (l *listing) seek(offset uint64, buffer []byte) error {
	found := offset != 0 && l.skipTo(offset)
	// The kernel has served the entries before the offset from its cache, and has then lost that cache.
	for searching := offset != 0 && !l.begun; searching && !found; searching = len(l.entries) > 0 {
		if err := l.fill(buffer); err != nil {
			return err
		}
		found = l.skipTo(offset)
	}
	if l.begun = true; !found { // the beginning, or seekdir
		if _, err := unix.Seek(l.fd, int64(offset), unix.SEEK_SET); err != nil {
			return err
		}
		l.offset, l.entries = offset, nil
	}
	if len(l.entries) > 0 {
		return nil
	}
	return l.fill(buffer)
}

// skipTo discards the buffered entries before offset, and reports whether the listing is now at that offset.
func (l *listing) skipTo(offset uint64) bool {
	if last := slices.IndexFunc(l.entries, func(e fuse.DirEntry) bool { return e.Off == offset }); last >= 0 {
		l.offset, l.entries = offset, l.entries[last+1:]
	}
	return l.offset == offset
}

// fill replaces the entries with the next ones.
func (l *listing) fill(buffer []byte) error {
	n, err := unix.Getdents(l.fd, buffer)
	l.entries = nil
	for data := buffer[:max(n, 0)]; len(data) > 0; {
		var e fuse.DirEntry
		data = data[e.Parse(data):]
		l.entries = append(l.entries, e)
	}
	return err
}
