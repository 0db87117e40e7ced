package btrfs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Errors is the sum of the error counters of the file system's devices. It rises whenever anybody meets a bad block, and
// lasts over reboots. It touches no disk. Before Linux 5.14 it is 0.
func (s *Store) Errors() (sum uint64, err error) {
	devices, err := filepath.Glob(filepath.Join(s.sysfs, "devinfo", "*", "error_stats"))
	for _, path := range devices {
		text, unread := os.ReadFile(path)
		err = errors.Join(err, unread)
		for word := range strings.FieldsSeq(string(text)) {
			if n, isName := strconv.ParseUint(word, 10, 64); isName == nil {
				sum += n
			}
		}
	}
	return sum, err
}

// slowScrub is in bytes a second: less than half of what an SD card reads.
const slowScrub = 8 << 20

// Scrub has the kernel verify each block of a pool once, and mend metadata from its duplicate. whole: nothing is damaged
// now. A file system that has more than volumes is its owner's to scrub, and is not known to be whole.
func (s *Store) Scrub(ctx context.Context, slow bool) (whole bool, err error) {
	if !s.image {
		return false, nil
	}
	limit := "0"
	if slow {
		limit = strconv.Itoa(slowScrub)
	}
	if err := os.WriteFile(filepath.Join(s.sysfs, "devinfo/1/scrub_speed_max"), []byte(limit), 0); err != nil {
		return false, fmt.Errorf("set the speed of a scrub: %w", err)
	}
	args := struct {
		device, _, end, _ uint64
		_                 [11]uint64
		uncorrectable     uint64
		_                 [1024 - 16*8]byte
	}{device: 1, end: math.MaxUint64}
	err = at(s.top, func(top *os.File) error {
		ended := make(chan error, 1)
		go func() { ended <- ioctl(top, ioScrub, &args) }()
		for {
			select {
			case err := <-ended:
				return err
			case <-ctx.Done():
				_ = ioctl(top, ioScrubCancel, new(byte)) // it fails if the scrub has ended, or not begun yet
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
	return err == nil && args.uncorrectable == 0, err
}

// Amend has mend change a writable copy of a snapshot, which then takes the snapshot's place atomically. It is for
// giving damaged files the content that they had, in a volume that has only snapshots.
func (s *Store) Amend(name, id string, mend func(dir string) error) error {
	path, err := s.Find(name, id)
	if err != nil {
		return err
	}
	draft := path + half
	if err := errors.Join(deleteSubvolume(draft), s.staging.drop(filepath.Dir(path), id)); err != nil {
		return err
	}
	if err = copySubvolume(path, draft, 0); err == nil {
		err = mend(draft)
	}
	if err == nil {
		err = setReadOnly(draft) // which commits
	}
	if err == nil {
		err = unix.Renameat2(unix.AT_FDCWD, draft, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE)
	}
	return errors.Join(err, forget(draft))
}
