package journalfs

import (
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/fusedev"
	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// read fills the buffer unless the file ends: the kernel takes a short read for the end.
func (fs *fileSystem) read(r *fusedev.Request) error {
	in := r.In[fuse.ReadIn]()
	buffer := r.Buffer(in.Size)
	return fs.use(r.NodeId, unix.O_RDONLY, func(fd int) error {
		for filled := 0; ; {
			n, err := unix.Pread(fd, buffer[filled:], int64(in.Offset)+int64(filled))
			if err != nil {
				return err
			} else if filled += n; n == 0 || filled == len(buffer) {
				r.Reply(buffer[:filled])
				return nil
			}
		}
	})
}

func (fs *fileSystem) lseek(r *fusedev.Request) error {
	in := r.In[fuse.LseekIn]()
	return fs.use(r.NodeId, unix.O_RDONLY, func(fd int) error {
		offset, err := unix.Seek(fd, int64(in.Offset), int(in.Whence))
		r.Out[fuse.LseekOut]().Offset = uint64(offset)
		return err
	})
}

// write answers WRITE. It can ignore O_APPEND and O_SYNC: the kernel computes the offset, and follows a synchronous write
// with FSYNC. CAP_ASYNC_DIO must stay off, because the kernel would then omit that FSYNC for asynchronous direct writes.
func (fs *fileSystem) write(r *fusedev.Request) error {
	in := r.In[fuse.WriteIn]()
	c := journal.Change{Op: journal.Write, Offset: int64(in.Offset), Data: r.Data[fuse.WriteIn]()}
	err := fs.change(r.NodeId, unix.O_WRONLY, func(apply gate.Maker, at string, fd int) error {
		if c.Path = at; in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 {
			if err := dropPrivileges(apply, at, fd, caller(r.Pid)); err != nil {
				return err
			}
		}
		return apply(&c, fd)
	})
	r.Out[fuse.WriteOut]().Size = uint32(len(c.Data))
	if err == nil && in.WriteFlags&fuse.WRITE_CACHE != 0 && len(c.Data) < int(in.Size) {
		return unix.ENOSPC // the kernel would not notice that a page was written in part
	}
	return err
}

func (fs *fileSystem) fallocate(r *fusedev.Request) error {
	in := r.In[fuse.FallocateIn]()
	return fs.change(r.NodeId, unix.O_WRONLY, func(apply gate.Maker, at string, fd int) error {
		c := journal.Change{Op: journal.Allocate, Path: at, Offset: int64(in.Offset), Length: int64(in.Length), Flags: in.Mode}
		return apply(&c, fd)
	})
}
