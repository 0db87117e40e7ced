package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// WriteFile makes a file of mode 0600 with what write writes. It is there whole or not at all, and replaces none.
// write is not called if the file exists or its directory cannot be written to.
func WriteFile(ctx context.Context, path string, write func(io.Writer) error) error {
	taken := fmt.Errorf("%s exists already: name another file", path)
	if _, err := os.Lstat(path); err == nil {
		return taken
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".rookery-report-*")
	if err != nil {
		return fmt.Errorf("cannot write into %s: %w", filepath.Dir(path), errors.Unwrap(err))
	}
	defer os.Remove(f.Name())
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); ctx.Err() != nil {
		return fmt.Errorf("interrupted; %s was not written", path)
	} else if err != nil {
		return err
	}
	// A stick's FAT has no links, NFS no rename that refuses to replace.
	if err = unix.Renameat2(unix.AT_FDCWD, f.Name(), unix.AT_FDCWD, path, unix.RENAME_NOREPLACE); errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		err = os.Link(f.Name(), path)
	}
	if errors.Is(err, fs.ErrExist) {
		return taken
	} else if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
