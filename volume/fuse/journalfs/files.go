package journalfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/journal"
	"github.com/rundigitalplatform/rookery/volume/journal/gate"
)

// change calls do as a change of a node, with its path for the journal and a descriptor. fd is one that the caller has,
// or [journal.NoFile].
func (fs *fileSystem) change(id uint64, fd int, do func(apply gate.Maker, at string, fd int) error) fuse.Status {
	return status(fs.volume.Change(func(apply gate.Maker) (err error) {
		if fd == journal.NoFile {
			if fd, err = fs.open(id, unix.O_PATH); err != nil {
				return err
			}
			defer unix.Close(fd)
		}
		at, err := fs.nodes.path(fs.volume.Tree, id, fd)
		if err != nil {
			return err
		}
		return do(apply, at, fd)
	}))
}

// Open keeps only the access mode. The kernel itself truncates, finds the end, and syncs after a write that asks for it.
func (fs *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	fd, err := fs.open(in.NodeId, int(in.Flags)&unix.O_ACCMODE)
	if err == nil {
		out.Fh, out.OpenFlags = uint64(fd), fuse.FOPEN_KEEP_CACHE
		fs.handles.Store(out.Fh, nil)
	}
	return status(err)
}

// Flush is not sent again after this answer.
func (fs *fileSystem) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.ENOSYS }

func (fs *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) { fs.release(in.Fh) }

// Read fills the buffer unless the file ends: the kernel takes less for its end.
func (fs *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	for filled := 0; ; {
		n, err := unix.Pread(int(in.Fh), buffer[filled:], int64(in.Offset)+int64(filled))
		if err != nil {
			return nil, status(err)
		} else if filled += n; n == 0 || filled == len(buffer) {
			return fuse.ReadResultData(buffer[:filled]), fuse.OK
		}
	}
}

func (fs *fileSystem) Lseek(_ <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	offset, err := unix.Seek(int(in.Fh), int64(in.Offset), int(in.Whence))
	out.Offset = uint64(offset)
	return status(err)
}

func (fs *fileSystem) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	c := journal.Change{Op: journal.Write, Offset: int64(in.Offset), Data: data}
	code := fs.change(in.NodeId, int(in.Fh), func(apply gate.Maker, at string, fd int) error {
		if c.Path = at; in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0 {
			if err := dropPrivileges(apply, at, fd); err != nil {
				return err
			}
		}
		return apply(&c, fd)
	})
	if code.Ok() && in.WriteFlags&fuse.WRITE_CACHE != 0 && len(c.Data) < len(data) {
		code = fuse.Status(unix.ENOSPC) // the kernel would not notice that a page was written in part
	}
	// The kernel sends no sync of its own after such a write if that is asynchronous.
	if direct := uint32(unix.O_DIRECT | unix.O_DSYNC); code.Ok() && in.Flags&direct == direct {
		code = fs.Fsync(cancel, &fuse.FsyncIn{InHeader: in.InHeader, Fh: in.Fh})
	}
	return uint32(len(c.Data)), code
}

func (fs *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	return fs.change(in.NodeId, int(in.Fh), func(apply gate.Maker, at string, fd int) error {
		c := journal.Change{Op: journal.Allocate, Path: at, Offset: int64(in.Offset), Length: int64(in.Length), Flags: in.Mode}
		return apply(&c, fd)
	})
}

func (fs *fileSystem) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return fs.Fsync(cancel, in)
}

// Fsync syncs the file here while the mirrors sync the journal.
func (fs *fileSystem) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	const onlyData = 1
	mirrored, sync := fs.volume.Sync(), unix.Fsync
	if in.FsyncFlags&onlyData != 0 {
		sync = unix.Fdatasync
	}
	if err := sync(int(in.Fh)); err != nil {
		return status(err)
	}
	// Programs take EINTR from a sync for a broken disk, so only one that is killed gets it.
	err := mirrored.Wait(cancel)
	for errors.Is(err, syscall.EINTR) && !killed(in.Pid) {
		again := make(chan struct{})
		time.AfterFunc(100*time.Millisecond, func() { close(again) })
		err = mirrored.Wait(again)
	}
	return status(err)
}

// killed tells whether a thread has a fatal signal. The kernel makes each of them SIGKILL.
func killed(thread uint32) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	if err != nil {
		return false // it waits in this call, so it is only in another namespace
	}
	_, text, _ = bytes.Cut(text, []byte("\nSigPnd:\t"))
	text, _, _ = bytes.Cut(text, []byte("\n"))
	pending, _ := strconv.ParseUint(string(text), 16, 64)
	return pending&(1<<(unix.SIGKILL-1)) != 0
}
