package remotefs

import (
	"bytes"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// errLiveWAL refuses to open a database that is mounted alone while another program has it in WAL mode: its log is out
// of reach. After any other error SQLite would open the file read-only, and read it without the last commits.
const errLiveWAL = unix.EISDIR

// isLiveWAL tells whether a file was opened as SQLite does, and is such a database. See sqlite.org/fileformat.html.
func (n *node) isLiveWAL(f *file, size uint64) bool {
	const (
		magic, writeVersion, wal = "SQLite format 3\x00", 18, 2
		smallestPage             = 512
		sharedLock               = 1<<30 + 2 // which a connection in WAL mode holds until it is closed
	)
	if n.single == "" || f.flags&unix.O_ACCMODE != unix.O_RDWR || size == 0 || size%smallestPage != 0 {
		return false
	}
	// After an error the file's next call fails too.
	a, errno := n.ask(f, request{Op: opRead, Size: writeVersion + 1})
	if errno != 0 || len(a.data) <= writeVersion || !bytes.HasPrefix(a.data, []byte(magic)) || a.data[writeVersion] != wal {
		return false
	}
	a, errno = n.ask(f, request{Op: opTestLock, Lock: &fuse.FileLock{Typ: unix.F_WRLCK, Start: sharedLock, End: sharedLock}})
	return errno == 0 && a.Conflict.Typ != unix.F_UNLCK
}
