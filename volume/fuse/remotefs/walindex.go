package remotefs

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// In WAL mode, SQLite's connections share an index of the log by mapping the file NAME-shm. Writes to that memory cannot
// cross a mount, and `sqlite3 NAME .dump` exits with 0 if the mapping fails. So the mount gives SQLite the index
// read-only. SQLite then refuses to change the database, and a reader needs only locks and a cache that is valid under
// them. The offsets below are from sqlite.org/walformat.html.
const (
	indexSuffix = "-shm"

	headerSize              = 48 // the index begins with two copies of its header
	maxFrameAt, saltAt      = 16, 32
	saltSize                = 8
	backfilledAt, attemptAt = 96, 128
	indexHeadSize           = 136

	// A reader locks one of these bytes. A checkpoint has to lock the first.
	firstReadMark, lastReadMark = 123, 127
)

// walIndex is the state of a file that SQLite has opened as its index.
type walIndex struct {
	database *node
	marks    uint8 // a bit for each read mark that is locked; guarded by the index node's locking
}

// indexHead is the beginning of an index as it was given to the kernel's cache.
type indexHead struct {
	data []byte
	at   time.Time
}

// databaseOf returns the database whose index has this name in the directory, or nil for any other file. SQLite locks
// a database before it opens the index, which programs that copy files do not.
func (n *node) databaseOf(name string) *node {
	base, is := strings.CutSuffix(name, indexSuffix)
	if !is || n.GetChild(base) == nil {
		return nil
	}
	database := n.GetChild(base).Operations().(*node)
	database.mu.Lock()
	defer database.mu.Unlock()
	if len(database.holders) == 0 {
		return nil
	}
	return database
}

// admitIndex is called for each file that was opened in the directory. It closes an index that SQLite has opened for
// writing, and returns an error after which SQLite opens it for reading.
func (n *node) admitIndex(f *file, name string) syscall.Errno {
	switch database := n.databaseOf(name); {
	case database == nil:
	case f.flags&unix.O_ACCMODE == unix.O_RDONLY:
		f.index = &walIndex{database: database}
	default:
		n.link.release(f)
		return unix.EROFS
	}
	return 0
}

// readIndexHead reads from the start of an index, and remembers what the reader will see.
func (n *node) readIndexHead(f *file, dest []byte) (fuse.ReadResult, syscall.Errno) {
	const tries = 5 // a commit tears the header for nanoseconds, but a crash does so until the next writer repairs it
	for try := 1; ; try++ {
		a, errno := n.ask(f, request{Op: opRead, Size: uint32(len(dest)), data: dest[:0]})
		if errno != 0 {
			return nil, errno
		}
		var head *indexHead
		if len(a.data) >= indexHeadSize && bytes.Equal(a.data[:headerSize], a.data[headerSize:2*headerSize]) {
			head = &indexHead{bytes.Clone(a.data[:indexHeadSize]), a.at}
		}
		if head != nil || try == tries {
			n.head.Store(head)
			return fuse.ReadResultData(a.data), 0
		}
	}
}

func isReadMark(lock *fuse.FileLock) bool {
	return lock.Start == lock.End && firstReadMark <= lock.Start && lock.Start <= lastReadMark
}

// setReadMark begins or ends a read transaction.
func (n *node) setReadMark(f *file, o owner, lock *fuse.FileLock) syscall.Errno {
	if errno := n.lockMark(f, o, lock); errno != 0 {
		return errno
	}
	keep := 0
	if lock.Typ != unix.F_UNLCK {
		f.index.database.invalidate()
		if n.headIsUsable(f) {
			keep = os.Getpagesize()
		}
	}
	_ = n.NotifyContent(int64(keep), 0) // it fails if nothing is cached
	return 0
}

// lockMark locks or unlocks a read mark. The first mark stays locked as long as any other, which keeps checkpoints out
// whatever the service has written to the marks since they were cached.
func (n *node) lockMark(f *file, o owner, lock *fuse.FileLock) (errno syscall.Errno) {
	set := func(kind uint32, mark uint64) syscall.Errno {
		return n.setLock(f, o, &fuse.FileLock{Typ: kind, Start: mark, End: mark})
	}
	if lock.Typ != unix.F_UNLCK {
		errno = set(unix.F_RDLCK, firstReadMark)
	}
	if errno == 0 && lock.Start != firstReadMark {
		errno = set(lock.Typ, lock.Start)
	}
	if bit := uint8(1) << (lock.Start - firstReadMark); lock.Typ == unix.F_UNLCK {
		f.index.marks &^= bit
	} else if errno == 0 {
		f.index.marks |= bit
	}
	if f.index.marks == 0 {
		return cmp.Or(errno, set(unix.F_UNLCK, firstReadMark))
	}
	return errno
}

// headIsUsable reports whether a reader that has just locked its mark may keep the cached head. SQLite starts over if
// the head has changed since it chose the mark, and over a network a busy service would never let it begin.
func (n *node) headIsUsable(f *file) bool {
	head := n.head.Load()
	if head == nil || time.Since(head.at) > cached {
		return false
	}
	a, errno := n.ask(f, request{Op: opRead, Size: indexHeadSize})
	return errno == 0 && len(a.data) == indexHeadSize && snapshotIsIntact(head.data, a.data)
}

// snapshotIsIntact reports whether the state that an earlier head describes can still be read: the log has not been
// restarted, and no checkpoint has copied a later commit into the database.
func snapshotIsIntact(then, now []byte) bool {
	number := func(head []byte, at int) uint32 { return binary.LittleEndian.Uint32(head[at:]) }
	return bytes.Equal(then[saltAt:][:saltSize], now[saltAt:][:saltSize]) &&
		max(number(now, backfilledAt), number(now, attemptAt)) <= number(then, maxFrameAt)
}
