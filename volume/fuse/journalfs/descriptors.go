package journalfs

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// descriptors counts the descriptors that the process holds for programs: one for each open directory, and one for
// each open file without a name. Other open files need none.
type descriptors struct {
	limit int64
	held  atomic.Int64
}

// newDescriptors leaves a quarter of the process's limit for requests and connections.
func newDescriptors() (*descriptors, error) {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	return &descriptors{limit: int64(limit.Cur / 4 * 3)}, err
}

// A share counts the descriptors of one volume. A volume gets at most as many as remain free, so it cannot starve another.
type share struct {
	of   *descriptors
	held atomic.Int64
}

// keep calls open if the volume may have another descriptor. The caller passes that to [share.close].
func (s *share) keep(open func() (int, error)) (int, error) {
	if s.held.Load() >= s.of.limit-s.of.held.Load() {
		return -1, unix.ENFILE
	}
	fd, err := open()
	if err == nil {
		s.held.Add(1)
		s.of.held.Add(1)
	}
	return fd, err
}

func (s *share) close(fd int) {
	unix.Close(fd) // nothing is cached that this could fail to write
	s.held.Add(-1)
	s.of.held.Add(-1)
}
