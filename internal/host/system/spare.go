package system

import (
	"fmt"
	"io"
	"math"
	"syscall"
)

const (
	// maxReserve is what a large file system keeps free for its other users. A small one keeps a twentieth.
	maxReserve = 1 << 30
	// checkEvery is how many bytes [Checked] passes between two checks. So a small file is never refused.
	checkEvery = 4 << 20
)

// Spare returns how many bytes a large write may add without filling the file system. It is [math.MaxInt64] if the file
// system does not report its size.
func (s Space) Spare() int64 {
	if s.Size == 0 {
		return math.MaxInt64
	}
	return max(0, s.Free-min(s.Size/20, maxReserve))
}

// Spare returns [Space.Spare] for the file system of dir.
func Spare(dir string) (int64, error) {
	space, err := Linux{}.Space(dir)
	return space.Spare(), err
}

// WhileSpare returns a reader for data of unknown size that is written to dir. It fails with [syscall.ENOSPC] when
// nothing is [Spare] there.
func WhileSpare(r io.Reader, dir string) io.Reader {
	return Checked(r, func(int64) error {
		spare, err := Spare(dir)
		if err == nil && spare == 0 {
			return fmt.Errorf("stopped before the disk was full: %w", syscall.ENOSPC)
		}
		return err
	})
}

// Checked returns a reader that calls check every few megabytes, with the number of bytes read so far. An error from
// check fails the read.
func Checked(r io.Reader, check func(read int64) error) io.Reader {
	return &checkedReader{r: r, check: check}
}

type checkedReader struct {
	r             io.Reader
	check         func(read int64) error
	read, checked int64
}

func (c *checkedReader) Read(p []byte) (int, error) {
	if c.read-c.checked >= checkEvery {
		if err := c.check(c.read); err != nil {
			return 0, err
		}
		c.checked = c.read
	}
	n, err := c.r.Read(p)
	c.read += int64(n)
	return n, err
}
