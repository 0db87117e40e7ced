package journalfs

import (
	"slices"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// A listing reads an open directory without seeking. btrfs omits the names that were created after the last seek, so that a
// program which replaces each file that it finds comes to an end. A seek before each read would undo that.
//
// The kernel may use only a part of an answer, and then asks for the rest again. So a listing keeps the entries that it has read
// until the kernel has passed them.
type listing struct {
	offset  uint64 // of the first entry
	entries []fuse.DirEntry
}

func (fs *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	fd, err := fs.open(in.NodeId, unix.O_RDONLY)
	if err == nil {
		out.Fh = uint64(fd)
		fs.handles.Store(out.Fh, &listing{})
	}
	return status(err)
}

func (fs *fileSystem) ReleaseDir(in *fuse.ReleaseIn) { fs.release(in.Fh) }

// ReadDir answers with the directory's own offsets. The kernel sends one request at a time for a handle.
func (fs *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	handle, _ := fs.handles.Load(in.Fh)
	l, open := handle.(*listing)
	if !open {
		return fuse.EBADF
	}
	if err := l.read(int(in.Fh), in.Offset, in.Size); err != nil {
		return status(err)
	}
	for _, e := range l.entries {
		if !out.AddDirEntry(e) {
			break
		}
	}
	return fuse.OK
}

// read makes the entries begin at an offset. There are none at the end of the directory.
func (l *listing) read(fd int, offset uint64, size uint32) error {
	passed := slices.IndexFunc(l.entries, func(e fuse.DirEntry) bool { return e.Off == offset })
	if offset == 0 || offset != l.offset && passed < 0 { // rewinddir or seekdir
		if _, err := unix.Seek(fd, int64(offset), unix.SEEK_SET); err != nil {
			return err
		}
		passed = len(l.entries) - 1
	}
	if l.offset, l.entries = offset, l.entries[passed+1:]; len(l.entries) > 0 {
		return nil
	}
	data := make([]byte, size)
	n, err := unix.Getdents(fd, data)
	for data = data[:max(n, 0)]; len(data) > 0; {
		var e fuse.DirEntry
		data = data[e.Parse(data):]
		l.entries = append(l.entries, e)
	}
	return err
}
