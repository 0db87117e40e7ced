package filecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/rundigitalplatform/rookery/internal/longpath"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// Out copies an absolute path of the container to a path of this machine. The archive is unpacked in a temporary
// directory there: one that is incomplete replaces no file, and only what was asked for is taken from it.
func Out(ctx context.Context, c Container, source, destination string, owner *archive.Owner) (err error) {
	target, within, err := resolve(destination)
	if err != nil {
		return err
	}
	stage, err := os.MkdirTemp(within, ".rookery-cp-")
	if err != nil {
		return fmt.Errorf("write to the directory %s: %w", within, errors.Unwrap(err))
	}
	defer func() { err = errors.Join(err, discard(stage)) }()
	files := filepath.Join(stage, "files") // the archive may set its mode, and stage stays private
	if err := os.Mkdir(files, 0o700); err != nil {
		return err
	}
	err = fetch(ctx, c, source, io.Discard, func(r io.Reader) error { return archive.Unpack(ctx, r, files, owner) })
	if err == nil && owner != nil && os.Geteuid() == 0 {
		err = longpath.Walk(files, dropPrivileges)
	}
	if err != nil {
		return err
	}
	got := filepath.Join(files, nameOf(source))
	info, err := os.Lstat(got)
	switch {
	case err != nil:
		return fmt.Errorf("tar has left %s out, as it does with a socket", source)
	case target == within && nameOf(source) == ".":
		return mergeContents(got, target)
	case target == within:
		return merge(got, filepath.Join(target, nameOf(source)))
	}
	if err := checkRenamed(info.IsDir(), destination, false); err != nil {
		return err
	}
	return merge(got, target)
}

// dropPrivileges keeps root from unpacking what would give a container's user rights on this machine.
func dropPrivileges(_ string, entry longpath.Entry, err error) error {
	if err != nil {
		return err
	} else if entry.Type()&fs.ModeDevice != 0 {
		return fmt.Errorf("%q is a device: add --archive if you trust the container", entry.Name())
	} else if entry.Type().IsRegular() {
		return os.Lchown(entry.Short, -1, -1) // the kernel takes a program's setuid and setgid bits and its capabilities
	}
	return nil
}

// resolve follows the links of a destination. within is the target if that is a directory, and else its parent.
func resolve(destination string) (target, within string, err error) {
	info, err := os.Stat(destination)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		target = filepath.Clean(destination)
		return target, filepath.Dir(target), nil
	case err != nil:
		return "", "", err
	case !info.IsDir() && !info.Mode().IsRegular():
		return "", "", fmt.Errorf("%s is not a file or directory: write - for an archive on the standard output", destination)
	}
	if target, err = filepath.EvalSymlinks(destination); info.IsDir() {
		return target, target, err
	}
	return target, filepath.Dir(target), err
}

// merge moves a file, or a directory's files, over what is there. It follows no link, which an earlier copy may have made.
func merge(from, to string) error {
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	old, err := os.Lstat(to)
	switch {
	case err == nil && old.IsDir() != info.IsDir():
		return fmt.Errorf("%s exists, and a directory and a file cannot replace each other: move it away", to)
	case !info.IsDir():
		return os.Rename(from, to)
	case err != nil:
		err = os.Mkdir(to, 0o700)
	default:
		err = os.Chmod(to, old.Mode()|0o700)
	}
	if err == nil {
		err = mergeContents(from, to)
	}
	if err != nil {
		return err
	}
	stat := info.Sys().(*syscall.Stat_t)
	return errors.Join(os.Lchown(to, int(stat.Uid), int(stat.Gid)), os.Chmod(to, info.Mode()),
		os.Chtimes(to, info.ModTime(), info.ModTime()))
}

func mergeContents(from, to string) error {
	if err := os.Chmod(from, 0o700); err != nil {
		return err
	}
	return longpath.Within(from, func(from string) error {
		return longpath.Within(to, func(to string) error { return mergeEntries(from, to) })
	})
}

func mergeEntries(from, to string) error {
	entries, err := os.ReadDir(from)
	for _, entry := range entries {
		if err == nil {
			err = merge(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name()))
		}
	}
	return err
}

// discard removes a tree, also one with read-only directories.
func discard(dir string) error {
	err := longpath.Walk(dir, func(_ string, entry longpath.Entry, err error) error {
		if err == nil && entry.IsDir() {
			return os.Chmod(entry.Short, 0o700)
		}
		return err
	})
	return errors.Join(err, os.RemoveAll(dir))
}
