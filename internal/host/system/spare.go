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
	// spareEvery is how many bytes [WhileSpare] passes between two measurements. So a small file is never refused.
	spareEvery = 4 << 20
)

// Spare returns how many bytes a large write may add to the file system of dir without filling it. It is
// [math.MaxInt64] if the file system does not report its size.
func Spare(dir string) (int64, error) {
	space, err := Linux{}.Space(dir)
	if err != nil || space.Size == 0 {
		return math.MaxInt64, err
	}
	return max(0, space.Free-min(space.Size/20, maxReserve)), nil
}

// WhileSpare returns a reader for data of unknown size that is written to dir. It fails with [syscall.ENOSPC] when
// nothing is [Spare] there.
func WhileSpare(r io.Reader, dir string) io.Reader { return &spareReader{r: r, dir: dir} }

type spareReader struct {
	r         io.Reader
	dir       string
	unchecked int
}

func (s *spareReader) Read(p []byte) (int, error) {
	if s.unchecked >= spareEvery {
		spare, err := Spare(s.dir)
		if err != nil {
			return 0, err
		}
		if s.unchecked = 0; spare == 0 {
			return 0, fmt.Errorf("stopped before the disk was full: %w", syscall.ENOSPC)
		}
	}
	n, err := s.r.Read(p)
	s.unchecked += n
	return n, err
}
