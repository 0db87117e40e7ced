package projectdir

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// Directory is where a project's files are written. It replaces nothing, and follows no symlink of a container.
type Directory struct {
	Path    string // absolute
	DataDir string // of this machine's peer; "": there is none
}

// in calls do with the directory. If that is missing, it is created, or else do gets nil.
func (d Directory) in(create bool, do func(*os.Root) error) error {
	dirs, err := exposed.Read(d.DataDir)
	if err != nil {
		return err
	}
	resolved, _, err := dirs.Resolve(d.Path)
	if err != nil {
		return err
	}
	above, rest := resolved, "."
	for {
		if _, err := os.Lstat(above); !errors.Is(err, fs.ErrNotExist) {
			break
		} else if !create {
			return do(nil)
		}
		above, rest = filepath.Dir(above), filepath.Join(filepath.Base(above), rest)
	}
	return dirs.With(above, func(name string) error {
		top, err := os.OpenRoot(name)
		if err != nil {
			return err
		}
		defer top.Close()
		if err := top.MkdirAll(rest, 0o755); err != nil {
			return err
		}
		root, err := top.OpenRoot(rest)
		if err != nil {
			return err
		}
		defer root.Close()
		return do(root)
	})
}

// Announce prints a line for each file that says what [Directory.Write] will do with it. It returns how many are left
// as they are although they differ.
func (d Directory) Announce(out io.Writer, files []File) (differing int, _ error) {
	err := d.in(false, func(root *os.Root) error {
		for _, f := range files {
			note := ""
			switch exists, same := f.in(root); {
			case same:
				note = "  (is there already)"
			case exists:
				note, differing = "  (exists and differs: it is left alone)", differing+1
			case f.Link != "":
				note = "  (a symlink to " + f.Link + ")"
			}
			fmt.Fprintln(out, "  "+printable.Line(filepath.Join(d.Path, f.Name)+note))
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("look at %s: %w", d.Path, err)
	}
	return differing, nil
}

// in looks for the file in a directory, which may be nil. What cannot be looked at exists.
func (f File) in(root *os.Root) (exists, same bool) {
	if root == nil {
		return false, false
	}
	info, err := root.Lstat(f.Name)
	switch {
	case err != nil:
		return !errors.Is(err, fs.ErrNotExist), false
	case f.Link != "":
		target, err := root.Readlink(f.Name)
		return true, err == nil && target == f.Link
	case !info.Mode().IsRegular() || info.Size() != int64(len(f.Content)):
		return true, false
	}
	content, err := root.ReadFile(f.Name)
	return true, err == nil && bytes.Equal(content, f.Content)
}

// Write creates the directory, and the files that it lacks. Each is whole or missing after a crash.
func (d Directory) Write(files []File) error {
	return d.in(true, func(root *os.Root) error {
		for _, f := range files {
			if exists, _ := f.in(root); exists {
				continue
			}
			if err := f.create(root); err != nil {
				return fmt.Errorf("write %s: %w", filepath.Join(d.Path, f.Name), err)
			}
		}
		return nil
	})
}

func (f File) create(root *os.Root) error {
	if err := root.MkdirAll(path.Dir(f.Name), 0o755); err != nil {
		return err
	} else if f.Link != "" {
		return root.Symlink(f.Link, f.Name)
	}
	partial := path.Join(path.Dir(f.Name), ".rookery-partial")
	if err := root.Remove(partial); err != nil && !errors.Is(err, fs.ErrNotExist) { // a crash has left it
		return err
	}
	file, err := root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(f.Content)
	if err == nil && f.Owner != nil && os.Geteuid() == 0 {
		err = file.Chown(int(f.Owner.UID), int(f.Owner.GID))
	}
	if err = cmp.Or(err, file.Chmod(f.Mode), file.Sync(), file.Close()); err == nil {
		err = root.Link(partial, f.Name) // which, unlike a rename, replaces nothing
	}
	if err := cmp.Or(err, root.Remove(partial)); err != nil {
		return err
	}
	dir, err := root.Open(path.Dir(f.Name))
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}
