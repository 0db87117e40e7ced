package fusedev

// Op is the operation of a request. The values are those of linux/fuse.h.
type Op uint32

// The operations that a handler may want to answer.
const (
	Lookup      Op = 1
	GetAttr     Op = 3
	SetAttr     Op = 4
	Readlink    Op = 5
	Symlink     Op = 6
	Mknod       Op = 8
	Mkdir       Op = 9
	Unlink      Op = 10
	Rmdir       Op = 11
	Rename      Op = 12
	Link        Op = 13
	Read        Op = 15
	Write       Op = 16
	Statfs      Op = 17
	Release     Op = 18
	Fsync       Op = 20
	SetXattr    Op = 21
	GetXattr    Op = 22
	ListXattr   Op = 23
	RemoveXattr Op = 24
	OpenDir     Op = 27
	ReadDir     Op = 28
	ReleaseDir  Op = 29
	FsyncDir    Op = 30
	Ioctl       Op = 39
	Fallocate   Op = 43
	ReadDirPlus Op = 44
	Rename2     Op = 45
	Lseek       Op = 46
	Syncfs      Op = 50
	Tmpfile     Op = 51
	Statx       Op = 52
)

// The operations that the server answers itself.
const (
	opForget      Op = 2
	opInit        Op = 26
	opInterrupt   Op = 36
	opBatchForget Op = 42
)

// waits reports whether an operation usually waits for a disk, and so gets its own goroutine.
func (op Op) waits() bool { return op == Read || op == Fsync || op == FsyncDir || op == Syncfs }
