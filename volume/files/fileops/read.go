package fileops

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Read carries out Get or List. The content has the File's Size, or ends with an error. The caller closes it.
func Read(dir string, r Request) (f File, content io.ReadCloser, err error) {
	err = on(dir, r.Path, func(fd int) error {
		if f, err = describe(fd); err != nil {
			return err
		}
		if r.Op == List {
			text, err := list(fd, r.After)
			f.Size, content = int64(len(text)), io.NopCloser(bytes.NewReader(text))
			return err
		}
		if err := r.check(f); err != nil {
			return err
		}
		file, err := reopen(fd, 0)
		content = &reader{file, f.Size, r}
		return err
	})
	if err != nil {
		return File{}, nil, err
	}
	return f, content, nil
}

// reopen avoids a new access time, which would be written and replicated.
func reopen(fd, flags int) (*os.File, error) {
	f, err := os.OpenFile(beneath.Self(fd), flags|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) {
		f, err = os.OpenFile(beneath.Self(fd), flags, 0)
	}
	return f, errors.Unwrap(err) // without the path in /proc
}

// reader gives out no byte that was read after its request's condition has ceased to hold.
type reader struct {
	file    *os.File
	left    int64
	request Request
}

func (r *reader) Close() error { return r.file.Close() }

func (r *reader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.file.Read(p[:min(int64(len(p)), r.left)])
	if err == io.EOF {
		err = ErrChanged
	}
	now, statErr := stat(int(r.file.Fd()))
	if err := cmp.Or(err, statErr, r.request.check(now)); err != nil {
		return 0, err
	}
	r.left -= int64(n)
	return n, nil
}
