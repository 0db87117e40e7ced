// Package longpath reaches files whose paths are longer than the 4,096 bytes that a system call takes. Any program can
// create such files, so a walk of users' files uses [Walk] instead of [filepath.WalkDir].
//
// A long path is shortened through /proc/self/fd. Nothing here confines a walk to its tree: volume/files/beneath does that.
package longpath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Within calls do with a path of dir to which any file name can be appended. The path is valid until do returns.
func Within(dir string, do func(dir string) error) error {
	if len(dir)+len("/")+unix.NAME_MAX < unix.PathMax {
		return do(dir)
	}
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(fd)
	return do(fmt.Sprint("/proc/self/fd/", fd))
}

// Entry is a file that [Walk] has found. It is valid until the function that it was passed to returns.
type Entry struct {
	fs.DirEntry // nil if the top of the walk cannot be read
	// Short is a path of the file that system calls accept.
	Short string
}

// WalkFunc is an [fs.WalkDirFunc] whose path may be too long for a system call.
type WalkFunc func(path string, entry Entry, err error) error

// Walk is [filepath.WalkDir] for a tree of any depth. [fs.SkipDir] has an effect only for a directory.
func Walk(top string, visit WalkFunc) error {
	info, err := os.Lstat(top)
	if err != nil {
		err = visit(top, Entry{Short: top}, err)
	} else {
		err = walk(top, Entry{fs.FileInfoToDirEntry(info), top}, visit)
	}
	if errors.Is(err, fs.SkipAll) {
		return nil
	}
	return ignoreSkipDir(err)
}

func walk(path string, entry Entry, visit WalkFunc) error {
	if err := visit(path, entry, nil); err != nil || !entry.IsDir() {
		return err
	}
	var stopped error // by visit
	unread := Within(entry.Short, func(dir string) error {
		children, err := os.ReadDir(dir)
		for _, child := range children {
			below := Entry{child, dir + "/" + child.Name()}
			if stopped = ignoreSkipDir(walk(filepath.Join(path, child.Name()), below, visit)); stopped != nil {
				return nil
			}
		}
		return err
	})
	if unread != nil {
		return visit(path, entry, unread)
	}
	return stopped
}

func ignoreSkipDir(err error) error {
	if errors.Is(err, fs.SkipDir) {
		return nil
	}
	return err
}
