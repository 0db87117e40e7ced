package remotefs

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// page is how many entries of a directory are in a reply. With the longest names they fit a frame.
const page = 1000

type server struct {
	dir      *beneath.Dir
	tenure   string
	readOnly bool
	open     map[uint64]*os.File
	buf      []byte
}

// Serve answers requests one at a time until conn ends. It follows no symlink, and opens only regular files and
// directories below dir. All inode numbers change with tenure. The process's umask has to be 0.
func Serve(conn io.ReadWriter, dir, tenure string, readOnly bool) error {
	root, err := beneath.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	s := &server{dir: root, tenure: tenure, readOnly: readOnly, open: map[uint64]*os.File{}, buf: make([]byte, maxData)}
	var frame mountwire.Frame
	for in, c := bufio.NewReader(conn), newCodec(); err == nil; {
		var q request
		var r reply
		if frame, err = mountwire.Read(frame, in); err != nil {
			break
		}
		if q.data, err = c.decode(frame, &q); err != nil {
			break
		}
		if q.Op.kind() == mountwire.Change && (readOnly || frame.Kind() != mountwire.Change) {
			r.Errno = unix.EROFS
		} else if err := s.do(&q, &r); err != nil && !errors.As(err, &r.Errno) {
			r.Errno = unix.EINVAL
		}
		for _, handle := range q.Closed {
			s.close(handle)
		}
		err = c.send(conn, mountwire.Reply, &r, r.data)
	}
	for handle := range s.open {
		s.close(handle)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *server) close(handle uint64) {
	if f := s.open[handle]; f != nil {
		f.Close() // a local file system reports nothing here
		delete(s.open, handle)
	}
}

func (s *server) do(q *request, r *reply) error {
	switch q.Op {
	case opPing:
		return nil
	case opSyncfs:
		return s.dir.On("", func(fd int) error {
			root, err := os.Open(beneath.Self(fd))
			if err != nil {
				return err
			}
			defer root.Close()
			return unix.Syncfs(int(root.Fd()))
		})
	case opRemove:
		return s.dir.In(q.Path, func(dir int, name string) error { return unix.Unlinkat(dir, name, q.Flags) })
	case opRename:
		return s.dir.In(q.Path, func(from int, old string) error {
			return s.dir.In(q.To, func(to int, name string) error { return unix.Renameat2(from, old, to, name, uint(q.Flags)) })
		})
	case opMake:
		if err := s.dir.In(q.Path, q.make); err != nil {
			return err
		}
	}
	return s.on(q, func(fd int) (err error) {
		if err = s.apply(fd, q, r); err != nil {
			return err
		}
		if q.Op != opXattrs {
			r.Meta, err = s.describe(fd, fewXattrs)
		} else if r.Meta, err = s.describe(fd, maxData); r.Partial {
			return unix.EIO
		}
		return err
	})
}

// on calls do with the file of a request: an open one if it has a handle, else an O_PATH.
func (s *server) on(q *request, do func(fd int) error) error {
	if f := s.open[q.Handle]; f != nil {
		return do(int(f.Fd()))
	}
	err := s.dir.On(q.Path, func(fd int) error {
		switch attr, err := s.stat(fd); {
		case err != nil:
			return err
		case q.Expect != nil && !q.Expect.matches(attr):
			return unix.ESTALE
		case q.Handle == 0:
			return do(fd)
		case !attr.IsRegular() && !attr.IsDir():
			return unix.EACCES
		}
		if err := s.reopen(fd, q.Handle, q.Access); err != nil {
			return err
		}
		return do(int(s.open[q.Handle].Fd()))
	})
	if errors.Is(err, unix.ELOOP) || q.Expect != nil && errors.Is(err, unix.ENOENT) {
		return unix.ESTALE // the kernel looks the path up again
	}
	return err
}

// reopen opens what fd refers to under a handle. O_NONBLOCK: a pod's lease on the file must not hold up the session.
func (s *server) reopen(fd int, handle uint64, access int) error {
	fd, err := unix.Open(beneath.Self(fd), access&unix.O_ACCMODE|unix.O_CLOEXEC|unix.O_NOATIME|unix.O_NONBLOCK, 0)
	if err == nil {
		s.open[handle] = os.NewFile(uintptr(fd), beneath.Self(fd))
	}
	return err
}

func (s *server) apply(fd int, q *request, r *reply) (err error) {
	n := 0
	switch q.Op {
	case opStat, opMake, opXattrs:
	case opOpen:
		if attr, err := s.stat(fd); err == nil && attr.Size <= smallFile && q.Access == unix.O_RDONLY {
			n, _ = unix.Pread(fd, s.buf[:attr.Size], 0) // after a failure the client reads, and gets the error
		}
	case opRead:
		if n, err = s.open[q.Handle].ReadAt(s.buf[:min(q.Size, maxData)], q.Offset); errors.Is(err, io.EOF) {
			err = nil
		}
	case opReadlink:
		n, err = unix.Readlinkat(fd, "", s.buf)
	case opWrite:
		written, err := unix.Pwritev2(fd, [][]byte{q.data}, q.Offset, q.Flags&unix.RWF_APPEND)
		r.Written = uint32(max(written, 0))
		return err
	case opList:
		r.Entries, err = s.list(s.open[q.Handle])
	case opSync:
		return unix.Fsync(fd)
	case opAllocate:
		return unix.Fallocate(fd, uint32(q.Flags), q.Offset, int64(q.Set.Size))
	case opSeek:
		r.Offset, err = unix.Seek(fd, q.Offset, q.Flags)
	case opLock, opTestLock:
		return s.lock(fd, q, r)
	case opSetxattr, opRemovexattr:
		return q.changeXattr(fd)
	case opSetattr:
		return setattr(fd, &q.Set)
	case opLink:
		return s.dir.In(q.To, func(dir int, name string) error {
			return unix.Linkat(unix.AT_FDCWD, beneath.Self(fd), dir, name, unix.AT_SYMLINK_FOLLOW)
		})
	case opStatfs:
		var disk syscall.Statfs_t
		r.Statfs, err = &fuse.StatfsOut{}, syscall.Fstatfs(fd, &disk)
		r.Statfs.FromStatfsT(&disk)
	default:
		return unix.EOPNOTSUPP
	}
	r.data = s.buf[:max(n, 0)]
	return err
}

// list returns the next entries of a directory; less than a page at its end.
func (s *server) list(dir *os.File) (map[string]Meta, error) {
	entries := map[string]Meta{}
	for len(entries) < page {
		names, err := dir.Readdirnames(1)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		fd, err := unix.Openat(int(dir.Fd()), names[0], unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			entries[names[0]], err = s.describe(fd, fewXattrs)
			unix.Close(fd)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
	}
	return entries, nil
}

// stat hashes the time of birth into the inode number, because file systems reuse theirs.
func (s *server) stat(fd int) (fuse.Attr, error) {
	var x unix.Statx_t
	err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &x)
	ino := fnv.New64a()
	fmt.Fprintln(ino, s.tenure, x.Dev_major, x.Dev_minor, x.Ino, x.Btime.Sec, x.Btime.Nsec)
	return fuse.Attr{
		Ino: ino.Sum64() >> 1, Size: x.Size, Blocks: x.Blocks, Blksize: 128 << 10, Mode: uint32(x.Mode), Nlink: x.Nlink,
		Atime: uint64(x.Atime.Sec), Mtime: uint64(x.Mtime.Sec), Ctime: uint64(x.Ctime.Sec),
		Atimensec: x.Atime.Nsec, Mtimensec: x.Mtime.Nsec, Ctimensec: x.Ctime.Nsec,
		Owner: fuse.Owner{Uid: x.Uid, Gid: x.Gid}, Rdev: uint32(unix.Mkdev(x.Rdev_major, x.Rdev_minor)),
	}, err
}

// make creates a file of any type for its owner.
func (q *request) make(dir int, name string) error {
	umask := q.New.Mode >> umaskShift
	q.New.Mode &= 1<<umaskShift - 1
	if size, _ := unix.Getxattr(beneath.Self(dir), beneath.DefaultACL, nil); size <= 0 { // it fails if there is none
		q.New.Mode &^= umask
	}
	var above unix.Stat_t
	err := unix.Fstat(dir, &above)
	switch {
	case err != nil:
	case q.New.IsDir():
		err = unix.Mkdirat(dir, name, q.New.Mode)
	case q.New.IsSymlink():
		err = unix.Symlinkat(q.To, dir, name)
	default:
		err = unix.Mknodat(dir, name, q.New.Mode, int(q.New.Rdev))
	}
	if err != nil || q.New.Owner == (fuse.Owner{}) {
		return err
	}
	if above.Mode&unix.S_ISGID != 0 {
		q.New.Gid = above.Gid
	}
	return unix.Fchownat(dir, name, int(q.New.Uid), int(q.New.Gid), unix.AT_SYMLINK_NOFOLLOW)
}

func setattr(fd int, set *fuse.SetAttrInCommon) (err error) {
	uid, owner := set.GetUID() // -1 if it is not set
	gid, group := set.GetGID()
	if owner || group {
		err = unix.Fchownat(fd, "", int(uid), int(gid), unix.AT_EMPTY_PATH)
	}
	if mode, ok := set.GetMode(); ok && err == nil {
		err = unix.Chmod(beneath.Self(fd), mode)
	}
	if size, ok := set.GetSize(); ok && err == nil {
		err = unix.Truncate(beneath.Self(fd), int64(size))
	}
	atime, accessed := set.GetATime()
	mtime, modified := set.GetMTime()
	if err != nil || !accessed && !modified {
		return err
	}
	oldAtime, oldMtime, err := beneath.Times(fd)
	if err != nil {
		return err
	}
	return beneath.SetTimes(fd, cmp.Or(atime, oldAtime), cmp.Or(mtime, oldMtime))
}
