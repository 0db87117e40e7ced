// Package filecopy copies files into and out of a container by a tar that runs in it, by the rules of `docker cp`.
// Package deploy finds the container, and runs the commands in it.
package filecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// Container is the far end of a copy.
type Container interface {
	// Tar runs tar to its end, and fails unless that has done all. Either stream may be nil.
	Tar(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error
	// Test runs test(1) with an operator such as -d.
	Test(ctx context.Context, operator, file string) (bool, error)
	// Resolve follows the symbolic links in the path of a file that exists.
	Resolve(ctx context.Context, file string) (string, error)
}

// In copies a path of this machine to an absolute path of the container. After an error, a part may be there.
func In(ctx context.Context, c Container, source, destination string, owner *archive.Owner) error {
	info, err := os.Lstat(source)
	if err != nil {
		return err
	}
	dir, name := destination, nameOf(source)
	if isDir, err := c.Test(ctx, "-d", destination); err != nil {
		return err
	} else if !isDir {
		dir, name = path.Split(path.Clean(destination))
		exists, err := c.Test(ctx, "-e", dir+name)
		if err = cmp.Or(err, checkRenamed(info.IsDir(), destination, exists)); err != nil {
			return err
		}
		if exists {
			if destination, err = c.Resolve(ctx, destination); err != nil {
				return err
			}
			dir, name = path.Split(destination)
		}
	}
	return pipe(
		func(w io.Writer) error { return archive.Pack(ctx, w, source, name, owner) },
		func(r io.Reader) error { return StreamIn(ctx, c, r, dir) })
}

// StreamIn unpacks a tar archive in a directory of the container.
func StreamIn(ctx context.Context, c Container, r io.Reader, dir string) error {
	return c.Tar(ctx, r, nil, "-xpf", "-", "-C", dir)
}

// StreamOut writes a tar archive of an absolute path of the container. One that is cut off is an error.
func StreamOut(ctx context.Context, c Container, source string, w io.Writer) error {
	return fetch(ctx, c, source, w, func(r io.Reader) error {
		_, err := archive.Check(ctx, r)
		return err
	})
}

// split returns the directory in which tar looks for a source, and its name in the archive.
func split(source string) (dir, name string) {
	if name = nameOf(source); name == "." {
		return source, name
	}
	if namesDirectory(source) {
		name += "/."
	}
	return path.Dir(path.Clean(source)), name
}

// fetch has read take the archive of a source. All of it also goes to tee.
func fetch(ctx context.Context, c Container, source string, tee io.Writer, read func(io.Reader) error) error {
	dir, name := split(source)
	return pipe(
		func(w io.Writer) error {
			return c.Tar(ctx, nil, io.MultiWriter(tee, w), "-cf", "-", "-C", dir, "--", name)
		},
		func(r io.Reader) error {
			if err := read(r); err != nil {
				return err
			}
			_, err := io.Copy(io.Discard, r) // tar pads its archive
			return err
		})
}

// pipe connects two functions, and returns the error of the one that has failed first.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		w.Close()
		written <- err
	}()
	unread := read(r)
	r.Close()
	unwritten := <-written
	if errors.Is(unwritten, io.ErrClosedPipe) {
		return cmp.Or(unread, errors.New("tar has ended before it had all files"))
	}
	return cmp.Or(unwritten, unread)
}

// nameOf is the name that a source gets in a directory. With ".", only its contents go there.
func nameOf(source string) string {
	if name := path.Base(source); name != "/" && name != ".." {
		return name
	}
	return "."
}

// namesDirectory tells a path that can only be a directory, or a link to one, which is then followed.
func namesDirectory(file string) bool { return strings.HasSuffix(file, "/") || nameOf(file) == "." }

// checkRenamed checks a destination that is no directory, and so is the new name of the source.
func checkRenamed(sourceIsDir bool, destination string, exists bool) error {
	switch {
	case sourceIsDir && exists:
		return fmt.Errorf("a directory cannot replace the file %s: choose another destination", destination)
	case !sourceIsDir && namesDirectory(destination):
		return fmt.Errorf("there is no directory %s: create it first", destination)
	}
	return nil
}
