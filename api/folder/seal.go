package folder

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/seal"
)

const (
	// SealVerb is the only argument with which rookery runs [SealAtBoot].
	SealVerb = "seal-folders"
)

// Point is where an attached folder is sealed.
func (e Entry) Point() seal.Point {
	if e.File {
		return seal.Point{Path: e.Path, Source: e.Source()}
	}
	return seal.Point{Path: e.Path, Source: e.Source(), Marker: Notice}
}

// SealAtBoot seals the entries of a JSON list, and calls ready. It then waits for those whose disks are mounted later.
func SealAtBoot(list io.Reader, ready func() error, log *slog.Logger) error {
	var left []Entry
	if err := json.NewDecoder(list).Decode(&left); err != nil {
		return fmt.Errorf("read the list of folders: %w", err)
	}
	table, err := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("watch the table of mounts: %w", err)
	}
	defer unix.Close(table)
	var failed error
	done := func(e Entry) bool {
		err := e.Point().Seal()
		if errors.Is(err, fs.ErrNotExist) {
			return false
		}
		failed = errors.Join(failed, err)
		return true
	}
	left = slices.DeleteFunc(left, done)
	for _, e := range left {
		log.Info("waiting for the disk of a live folder", "path", e.Path)
	}
	for failed = errors.Join(failed, ready()); len(left) > 0; left = slices.DeleteFunc(left, done) {
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}}, -1); err != nil && err != unix.EINTR {
			return errors.Join(failed, os.NewSyscallError("poll", err))
		}
	}
	return failed
}
