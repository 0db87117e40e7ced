package folder

import (
	"errors"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// Span is the time over which a file, or a directory and all in it, was written.
type Span struct {
	// First is the earliest modification time, or when the path itself was created, if that is known and earlier.
	First time.Time
	// Last is the latest modification time. One in the future does not count, since it would hide all later changes.
	Last time.Time
}

// SpanOf looks at every file. It follows no symlink.
func SpanOf(path string) (s Span, _ error) {
	var top unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &top) == nil && top.Mask&unix.STATX_BTIME != 0 {
		s.First = time.Unix(top.Btime.Sec, int64(top.Btime.Nsec))
	}
	err := longpath.Walk(path, func(_ string, entry longpath.Entry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err == nil {
			s.add(info.ModTime())
		}
		return err
	})
	return s, err
}

func (s *Span) add(modified time.Time) {
	if s.First.IsZero() || modified.Before(s.First) {
		s.First = modified
	}
	if modified.After(s.Last) && time.Since(modified) >= 0 {
		s.Last = modified
	}
}
