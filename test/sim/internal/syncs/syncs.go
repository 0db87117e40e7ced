// Package syncs knows what a process has synced, whichever library did it. The kernel hands each fsync of that process to
// its parent (seccomp_unotify(2)), which copies the file instead. It needs Linux 5.7, and no root. O_SYNC is not seen.
package syncs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// large is the size from which a copy at each sync would cost too much, as of Raft's log. Such a file is only marked as
// clean. If it changes after that, it falls back to its last [Copies.Set], which is more than a disk would lose.
const large = 64 << 10

// Copies is a directory with the content that each file had when it was last synced.
type Copies string

// entry is what is known of a file.
type entry struct {
	copy  string // the path of its copy, which stays when the file is renamed
	stamp string // changes with the file
	unix.Statx_t
}

func (c Copies) entry(path string) (e entry, _ error) {
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &e.Statx_t); err != nil {
		return e, fmt.Errorf("look at %s: %w", path, err)
	}
	e.copy = filepath.Join(string(c), fmt.Sprint(e.Ino, "-", e.Btime.Sec, ".", e.Btime.Nsec))
	e.stamp = fmt.Sprint(e.Size, e.Mtime.Sec, e.Mtime.Nsec)
	return e, nil
}

func (e entry) isClean() bool {
	mark, err := os.ReadFile(e.copy + ".clean")
	return err == nil && string(mark) == e.stamp
}

// Of returns that content; none if the file was never synced.
func (c Copies) Of(path string) ([]byte, error) {
	e, err := c.entry(path)
	if err != nil {
		return nil, err
	} else if e.isClean() {
		return os.ReadFile(path)
	}
	content, err := os.ReadFile(e.copy)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

// Set replaces that content.
func (c Copies) Set(path string, content []byte) error {
	e, err := c.entry(path)
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(e.copy+".clean"), replace(e.copy, content))
}

// replace does not need the right to write a file that the other process has made.
func replace(path string, content []byte) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.WriteFile(path, content, 0o644)
}

// sync stands in for fsync(2).
func (c Copies) sync(path string) error {
	e, err := c.entry(path)
	if err != nil || e.Mode&unix.S_IFMT != unix.S_IFREG {
		return err
	} else if e.Size >= large {
		return replace(e.copy+".clean", []byte(e.stamp))
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return replace(e.copy, content)
}

// allocate stands in for fallocate(2), which changes a file's time although the file stays clean.
func (c Copies) allocate(path string, mode uint32, offset, length int64) error {
	e, err := c.entry(path)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), mode, offset, length); err != nil || !e.isClean() {
		return err
	}
	return c.sync(path)
}
