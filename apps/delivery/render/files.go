package render

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	// maxFile bounds what is read into memory. The largest bundles of CRDs have 5 MB.
	maxFile = 32 << 20
	// maxLinks is Linux's limit for the links in one path.
	maxLinks = 40
)

// ErrOutside is wrapped by the error for a path that leads out of the root.
var ErrOutside = errors.New("is outside of the source's files")

// missingError is fs.ErrNotExist in the user's words.
type missingError string

func (e missingError) Error() string { return string(e) + " does not exist" }
func (e missingError) Unwrap() error { return fs.ErrNotExist }

// resolve follows the links in a path, and uses them. It fails with ErrOutside or fs.ErrNotExist.
func (u *unit) resolve(name string) (real string, _ fs.FileInfo, _ error) {
	if path.IsAbs(name) {
		return "", nil, fmt.Errorf("%s %w", name, ErrOutside)
	}
	real, rest, links := ".", strings.Split(name, "/"), 0
	for len(rest) > 0 {
		next := path.Join(real, rest[0])
		if rest = rest[1:]; next == ".." {
			return "", nil, fmt.Errorf("%s %w", name, ErrOutside)
		}
		info, err := u.root.Lstat(next)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			return "", nil, missingError(name)
		} else if err != nil {
			return "", nil, err
		} else if info.Mode()&fs.ModeSymlink == 0 {
			real = next
			continue
		}
		target, err := u.root.Readlink(next)
		if err != nil {
			return "", nil, err
		} else if path.IsAbs(target) {
			return "", nil, fmt.Errorf("%s is a link to %s, which %w", next, target, ErrOutside)
		} else if links++; links > maxLinks {
			return "", nil, fmt.Errorf("%s is a loop of links", name)
		}
		u.used[next] = true
		rest = append(strings.Split(path.Clean(target), "/"), rest...)
	}
	info, err := u.root.Lstat(real)
	return real, info, err
}

// read returns a file as it is stored, and uses and claims it.
func (u *unit) read(name string) ([]byte, error) {
	real, content, err := u.peek(name)
	if err == nil {
		u.used[real], u.claims[real] = true, true
	}
	return content, err
}

// peek returns a file without using it.
func (u *unit) peek(name string) (real string, _ []byte, _ error) {
	real, info, err := u.resolve(name)
	switch {
	case err != nil:
		return "", nil, err
	case !info.Mode().IsRegular():
		return "", nil, fmt.Errorf("%s is not a file", name)
	case info.Size() > maxFile:
		return "", nil, fmt.Errorf("%s has more than %d MiB: split it, or list it in %s", name, maxFile>>20, ignoreFile)
	}
	content, err := u.root.ReadFile(real)
	return real, content, err
}

// has tells whether there is anything of that name.
func (r *renderer) has(name string) bool {
	_, err := r.root.Lstat(name)
	return err == nil
}

// firstOf returns the path of the first of the names that a directory has, or "".
func (r *renderer) firstOf(dir string, names ...string) string {
	for _, name := range names {
		if name = path.Join(dir, name); r.has(name) {
			return name
		}
	}
	return ""
}

// relative is a library's absolute path as one of the renderer. It begins with .. if it is outside.
func (r *renderer) relative(absolute string) string {
	if name, err := filepath.Rel(r.Root, absolute); err == nil {
		return name
	}
	return ".."
}

func (r *renderer) absolute(name string) string { return filepath.Join(r.Root, name) }

// below tells whether a path is in a directory, and is not that directory.
func below(name, dir string) bool {
	return dir == "." && name != "." || strings.HasPrefix(name, dir+"/")
}

// outermost sorts paths, and drops those that are in a directory among them.
func outermost(paths map[string]bool) (kept []string) {
	for name := range paths {
		inner := false
		for dir := name; dir != "." && !inner; {
			dir = path.Dir(dir)
			inner = paths[dir]
		}
		if !inner {
			kept = append(kept, name)
		}
	}
	slices.Sort(kept)
	return kept
}

func shownPath(name string) string {
	if name = path.Join(".", name); name == "." {
		return "the source"
	}
	return name
}
