package load

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

// inputs are what a project is made from, as it was read.
type inputs struct {
	files []input
	// referred are the absolute paths that the library looks for, also in vain. That of a directory ends in a slash.
	referred []string
}

type input struct {
	path, resolved string // absolute; the latter without symlinks
	content        []byte
}

// read notes a file, unless it has no place on a disk, as a shell's pipe. Without /proc it notes none.
func (i *inputs) read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := readEnough(f)
	if resolved, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd())); err == nil && filepath.IsAbs(resolved) {
		path, err = filepath.Abs(path)
		i.files = append(i.files, input{path, resolved, content})
	}
	return content, err
}

// frozen calls the library. If a container could exchange a file that it opens, it sees only copies of the inputs.
func (o reading) frozen(library func() error) error {
	unstable := func(path string) bool {
		resolved, unstable, _ := o.exposed.Resolve(path) // confine reports a link
		writable, _ := o.exposed.Writable(resolved)
		return unstable || writable
	}
	if os.Geteuid() != 0 || !slices.ContainsFunc(o.inputs.referred, unstable) {
		return library()
	}
	return thread.Run(func() error {
		if err := o.inputs.chroot(o.DataDir); err != nil {
			return fmt.Errorf("copy the included files, which containers can write: %w", err)
		}
		return library()
	})
}

// chroot gives this thread a root directory in memory that has the inputs. Any directory will do as its mount point.
func (i *inputs) chroot(at string) error {
	cwd, err := os.Getwd()
	if err := cmp.Or(err, thread.UnshareMounts()); err != nil {
		return err
	}
	if err := cmp.Or(unix.Mount("tmpfs", at, "tmpfs", 0, "mode=0700"), unix.Chroot(at)); err != nil {
		return err
	}
	for _, path := range append(i.referred, cwd+"/") {
		dir, _ := filepath.Split(path)
		err = cmp.Or(err, os.MkdirAll(dir, 0o700))
	}
	for _, in := range i.files {
		err = cmp.Or(err, os.MkdirAll(filepath.Dir(in.path), 0o700), os.WriteFile(in.path, in.content, 0o600))
	}
	return cmp.Or(err, unix.Chdir(cwd))
}
