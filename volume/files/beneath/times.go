package beneath

import (
	"math/bits"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Times are when what fd refers to was last read and written. Unlike those of fstat, they go beyond 2038 on 32-bit
// machines.
func Times(fd int) (accessed, modified time.Time, err error) {
	var stat unix.Statx_t
	err = unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_ATIME|unix.STATX_MTIME, &stat)
	return time.Unix(stat.Atime.Sec, int64(stat.Atime.Nsec)), time.Unix(stat.Mtime.Sec, int64(stat.Mtime.Nsec)), err
}

// SetTimes sets what [Times] returns. A file system keeps the nearest time that it can store.
func SetTimes(fd int, accessed, modified time.Time) error {
	call := uintptr(unix.SYS_UTIMENSAT)
	if bits.UintSize == 32 {
		call = 412 // utimensat_time64 of arm and 386 (Linux 5.1)
	}
	times := [2]struct{ sec, nsec int64 }{
		{accessed.Unix(), int64(accessed.Nanosecond())},
		{modified.Unix(), int64(modified.Nanosecond())},
	}
	var noPath byte
	_, _, errno := unix.Syscall6(call, uintptr(fd), uintptr(unsafe.Pointer(&noPath)), uintptr(unsafe.Pointer(&times)),
		unix.AT_EMPTY_PATH, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}
