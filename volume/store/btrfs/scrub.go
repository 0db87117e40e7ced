package btrfs

import (
	"context"
	"errors"
	"fmt"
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
//
// A scrub that may write holds up a freeze of the file system, and that holds up all writers. So it only reads, chunk by
// chunk, and repeats at full speed a chunk in which there is something to mend.
func (s *Store) Scrub(ctx context.Context, slow bool) (whole bool, err error) {
	if !s.image {
		return false, nil
	}
	var chunks []uint64
	err = at(s.top, func(top *os.File) error {
		return search(top, deviceTree, 1, deviceExtent, func(offset uint64, _ []byte) { chunks = append(chunks, offset) })
	})
	if err != nil {
		return false, fmt.Errorf("list the chunks of %s: %w", s.top, err)
	}
	whole = true
	for _, offset := range chunks {
		found, err := s.scrubChunk(ctx, offset, scrubReadOnly, slow)
		damaged := found.read+found.checksum+found.verify+found.super+found.uncorrectable+found.corrected > 0
		if err == nil && damaged && found.treeBlocks+found.super > 0 { // data has no duplicate
			found, err = s.scrubChunk(ctx, offset, 0, false)
			damaged = found.uncorrectable > 0
		}
		if err != nil {
			return false, err
		}
		whole = whole && !damaged
	}
	return whole, nil
}

const scrubReadOnly = 1

// scrubProgress is how many blocks of metadata a scrub has read, and its errors by kind.
type scrubProgress struct {
	_, treeBlocks, _, _                    uint64
	read, checksum, verify, _, _, super, _ uint64
	uncorrectable, corrected, _, _         uint64
}

// scrubChunk scrubs the superblocks, and the chunk at an offset of the image if that is still there.
func (s *Store) scrubChunk(ctx context.Context, offset, flags uint64, slow bool) (scrubProgress, error) {
	args := struct {
		device, start, end, flags uint64
		found                     scrubProgress
		_                         [1024 - 19*8]byte
	}{device: 1, start: offset, end: offset + 1, flags: flags}
	limit := "0"
	if slow {
		limit = strconv.Itoa(slowScrub)
	}
	if err := os.WriteFile(filepath.Join(s.sysfs, "devinfo/1/scrub_speed_max"), []byte(limit), 0); err != nil {
		return args.found, fmt.Errorf("set the speed of a scrub: %w", err)
	}
	err := at(s.top, func(top *os.File) error {
		ended := make(chan error, 1)
		go func() { ended <- ioctl(top, ioScrub, &args) }()
		for {
			select {
			case err := <-ended:
				return errors.Join(err, ctx.Err())
			case <-ctx.Done():
				_ = ioctl(top, ioScrubCancel, new(byte)) // it fails if the scrub has ended, or not begun yet
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
	return args.found, err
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
