package fileops

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/beneath"
)

// Listing is what a directory has, by name.
type Listing struct {
	Items     []File `json:"items"`
	Truncated bool   `json:"truncated,omitempty"` // it has more
}

// maxItems bounds the memory of a listing.
const maxItems = 5000

// Read carries out Get or List. The content has the File's Size, or ends with an error. The caller closes it.
func Read(dir string, r Request) (f File, content io.ReadCloser, err error) {
	err = on(dir, r.Path, func(fd int) error {
		if f, err = describe(fd); err != nil {
			return err
		}
		if r.Op == List {
			text, err := list(fd)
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

func list(fd int) ([]byte, error) {
	dir, err := reopen(fd, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(maxItems + 1)
	if err != nil && err != io.EOF {
		return nil, err
	}
	slices.Sort(names)
	all := Listing{Items: []File{}, Truncated: len(names) > maxItems}
	for _, name := range names[:min(len(names), maxItems)] {
		f, err := Describe(beneath.Self(fd), name)
		if errors.Is(err, unix.EXDEV) { // a mount point
			f.Kind = "special"
		} else if err != nil {
			return nil, err
		}
		if f.Name = name; f.Kind != "" {
			all.Items = append(all.Items, f)
		}
	}
	return json.Marshal(all)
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
