package btrfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// hostRoom is what the disk below a directory has to spare, when reserve stays free; 0: a sixth of it.
func hostRoom(dir string, reserve int64) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, fmt.Errorf("look at the disk of %s: %w", dir, err)
	}
	if reserve == 0 {
		reserve = int64(fs.Blocks) / 6 * int64(fs.Bsize)
	}
	return max(int64(fs.Bavail)*int64(fs.Bsize)-reserve, 0), nil
}

// spare returns how many bytes the reservation can grow. It does not trust fallocate, which succeeds on ZFS without
// reserving anything: the part of the reservation that has no blocks still has to come out of the disk's free space.
// The result is negative if the disk cannot supply that part.
func (p *pool) spare() (int64, error) {
	free, err := hostRoom(p.dir, p.reserve)
	allocated, unknown := allocatedTo(p.image)
	return free - max(p.reserved-allocated, 0), errors.Join(err, unknown)
}

// Room is how many bytes more the volumes in a directory may have, when reserve stays free on the disk below it. It is as the
// file systems say, and so some seconds late. The store need not be open.
func Room(dir string, reserve int64) (int64, error) {
	room, err := hostRoom(dir, reserve)
	if _, missing := os.Stat(filepath.Join(dir, "pool.img")); err != nil || missing != nil {
		return room, err
	}
	var pool unix.Statfs_t
	if err := unix.Statfs(Top(dir), &pool); err != nil {
		return 0, fmt.Errorf("look at the pool of volumes: %w", err)
	}
	if uint32(pool.Type) == unix.BTRFS_SUPER_MAGIC { // else it is not mounted
		if room < leastStep/2 && !canBeElastic(Top(dir)) {
			room = 0 // the image does not grow by so little
		}
		reserved, err := allocatedTo(filepath.Join(dir, "pool.img"))
		if err != nil {
			return 0, err
		}
		// The rest of its size is the host's room. So is the part of its chunks that has no blocks, as on ZFS.
		room = max(room+reserved-int64(pool.Blocks-pool.Bavail)*int64(pool.Bsize), 0)
	}
	return room, nil
}

type deviceInfo struct {
	id, _, _   uint64
	used, size uint64 // used by groups of blocks, which may be free themselves
	_          [4096 - 40]byte
}

// deviceOf is the only device of a pool.
func deviceOf(top *os.File) (deviceInfo, error) {
	info := deviceInfo{id: 1}
	return info, ioctl(top, ioDevInfo, &info)
}

// Sync commits the pool, so that [Room] counts all that was written.
func (s *Store) Sync() error {
	return at(s.top, func(f *os.File) error { return unix.Syncfs(int(f.Fd())) })
}
