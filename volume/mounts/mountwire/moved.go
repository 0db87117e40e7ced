package mountwire

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timeAttribute has the modification time of a file that a move has truncated. No container can write its namespace.
const timeAttribute = "trusted.rookery.modified"

// NoteTime saves when the file at a path was modified, before a move truncates it. Only the first call counts.
func NoteTime(path string, modified time.Time) error {
	text := fmt.Sprintln(modified.Unix(), modified.Nanosecond())
	if err := unix.Setxattr(path, timeAttribute, []byte(text), unix.XATTR_CREATE); err != unix.EEXIST {
		return os.NewSyscallError("note its time", err)
	}
	return nil
}

// OriginalTime is what [NoteTime] has saved, or else the time that the file has now.
func OriginalTime(path string, modified time.Time) (time.Time, error) {
	text := make([]byte, 64)
	n, err := unix.Getxattr(path, timeAttribute, text)
	if err == unix.ENODATA || err == unix.ENOTSUP {
		return modified, nil
	} else if err != nil {
		return time.Time{}, os.NewSyscallError("read its time", err)
	}
	var seconds, nanoseconds int64
	_, err = fmt.Sscan(string(text[:n]), &seconds, &nanoseconds)
	return time.Unix(seconds, nanoseconds), err
}
