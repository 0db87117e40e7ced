package remotefs

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// owner is whom the kernel takes a lock for: a process, or an open file.
type owner struct {
	id    uint64
	flags uint32 // FUSE_LK_FLOCK or none
}

// holder is an owner that has locks on a node. The server keeps them on a descriptor of their own.
type holder struct {
	owner
	handle  uint64 // of that descriptor
	session *session
	file    *file // through which it has locked; with several files, an owner has several holders with one handle
}

// held is the handle of an owner's locks; 0: it has none.
func (n *node) held(o owner) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expire()
	if i := slices.IndexFunc(n.holders, func(h holder) bool { return h.owner == o }); i >= 0 {
		return n.holders[i].handle
	}
	return 0
}

// expire forgets the locks of sessions that have ended, and marks their files. Called with mu.
func (n *node) expire() {
	n.holders = slices.DeleteFunc(n.holders, func(h holder) bool {
		ended := over(h.session.done)
		h.file.lost = h.file.lost || ended
		return ended
	})
}

// lost tells whether a file has lost a lock. Somebody else may have had it since, so it is not taken again.
func (n *node) lost(f *file) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expire()
	return f.lost
}

// unlock ends all locks of some holders.
func (n *node) unlock(which func(holder) bool) {
	var in *session
	n.mu.Lock()
	n.expire()
	n.holders = slices.DeleteFunc(n.holders, func(h holder) bool {
		if which(h) {
			in = h.session
			in.release(h.handle)
		}
		return which(h)
	})
	n.mu.Unlock()
	if in != nil {
		_, _ = in.call(&request{Op: opPing}) // if the session has ended, so have its locks
	}
}

func (n *node) Getlk(_ context.Context, f fs.FileHandle, id uint64, lock *fuse.FileLock, flags uint32,
	out *fuse.FileLock) syscall.Errno {
	a, errno := n.ask(f, request{Op: opTestLock, Holder: n.held(owner{id, flags}), Lock: lock})
	if errno == 0 {
		*out = a.Conflict
	}
	return errno
}

func (n *node) Setlk(_ context.Context, f fs.FileHandle, id uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	n.locking.Lock()
	defer n.locking.Unlock()
	if open, is := f.(*file); is && open.index != nil && isReadMark(lock) {
		return n.setReadMark(open, owner{id, flags}, lock)
	}
	errno := n.setLock(f, owner{id, flags}, lock)
	if errno == 0 && lock.Typ != unix.F_UNLCK {
		n.invalidate()
	}
	return errno
}

// setLock changes a lock on the volume's peer. Called with locking.
func (n *node) setLock(f fs.FileHandle, o owner, lock *fuse.FileLock) syscall.Errno {
	owned := func(h holder) bool { return h.owner == o }
	if lock.Typ == unix.F_UNLCK && lock.Start == 0 && lock.End == math.MaxInt64 {
		n.unlock(owned)
		return 0
	}
	handle := cmp.Or(n.held(o), n.link.handles.Add(1))
	a, errno := n.ask(f, request{Op: opLock, Holder: handle, Lock: lock, Flags: int(o.flags)})
	if a == nil {
		return errno
	}
	n.mu.Lock()
	if h := (holder{o, handle, a.session, f.(*file)}); a.Unlocked {
		n.holders = slices.DeleteFunc(n.holders, owned)
	} else if errno == 0 && !slices.Contains(n.holders, h) {
		n.holders = append(n.holders, h)
	}
	n.mu.Unlock()
	return errno
}

// Setlkw polls, because the server carries out one request at a time.
func (n *node) Setlkw(ctx context.Context, f fs.FileHandle, id uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	for try := 0; ; try++ {
		if errno := n.Setlk(ctx, f, id, lock, flags); errno != unix.EAGAIN {
			return errno
		}
		if !backoff.Sleep(ctx, backoff.Delay(try, 2*time.Millisecond, 200*time.Millisecond)) {
			return unix.EINTR
		}
	}
}

// invalidate drops what the kernel has cached of a file, and of the journals that SQLite guards with its lock.
func (n *node) invalidate() {
	_ = n.NotifyContent(0, 0) // it fails if nothing is cached
	if name, dir := n.Parent(); dir != nil {
		for _, suffix := range []string{"-journal", "-wal"} {
			if journal := dir.GetChild(name + suffix); journal != nil {
				_ = journal.NotifyContent(0, 0)
			}
		}
	}
}

// lock never waits. Locks of open file descriptions conflict with each other, and with the POSIX locks of pods.
func (s *server) lock(fd int, q *request, r *reply) (err error) {
	if q.Lock == nil || q.Handle == 0 || q.Op == opLock && q.Holder == 0 {
		return unix.EINVAL
	}
	flock := q.Flags&fuse.FUSE_LK_FLOCK != 0
	if q.Op == opLock && s.open[q.Holder] == nil {
		// The owner's next lock may be for writing, through another file.
		if flock || s.readOnly || s.reopen(fd, q.Holder, unix.O_RDWR) != nil {
			if err := s.reopen(fd, q.Holder, q.Access); err != nil {
				return err
			}
		}
	}
	on := cmp.Or(s.open[q.Holder], s.open[q.Handle]).Fd()
	var lock syscall.Flock_t
	switch q.Lock.ToFlockT(&lock); {
	case q.Op == opTestLock:
		err = syscall.FcntlFlock(on, unix.F_OFD_GETLK, &lock)
		lock.Pid = 0 // it means nothing on another machine
		r.Conflict.FromFlockT(&lock)
		return err
	case flock:
		how := map[int16]int{unix.F_RDLCK: unix.LOCK_SH, unix.F_WRLCK: unix.LOCK_EX}[lock.Type]
		err = unix.Flock(int(on), how|unix.LOCK_NB)
	default:
		err = syscall.FcntlFlock(on, unix.F_OFD_SETLK, &lock)
	}
	info, unread := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", on))
	if r.Unlocked = unread == nil && !bytes.Contains(info, []byte("\nlock:")); r.Unlocked {
		s.close(q.Holder)
	}
	return err
}
