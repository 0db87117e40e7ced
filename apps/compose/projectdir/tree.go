package projectdir

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// tree is an open directory whose owner, or a container, may exchange anything in it while root writes there. So no
// symlink is followed, on the way to it or in it.
type tree struct{ dir *os.File }

func openTree(resolved string) (tree, error) {
	dir, err := openAt(unix.AT_FDCWD, resolved, unix.O_DIRECTORY)
	return tree{dir}, err
}

func (t tree) close() { t.dir.Close() }

// openAt opens for reading. It does not wait for the writer of a pipe.
func openAt(dir int, name string, flags uint64) (*os.File, error) {
	how := &unix.OpenHow{Flags: flags | unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(dir, name, how)
	if errors.Is(err, unix.ELOOP) {
		return nil, fmt.Errorf("%s is a symlink, or is behind one", name)
	} else if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

// foundFile is a regular file as it was read. The zero value is one that does not exist.
type foundFile struct {
	exists   bool
	text     string
	uid, gid uint32
	mode     fs.FileMode
}

func (t tree) read(name string) (foundFile, error) {
	handle, err := openAt(int(t.dir.Fd()), name, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return foundFile{}, nil
	} else if err != nil {
		return foundFile{}, err
	}
	defer handle.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(handle.Fd()), &stat); err != nil {
		return foundFile{}, fmt.Errorf("look at %s: %w", name, err)
	} else if stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Nlink != 1 || stat.Size > compose.MaxFiles {
		return foundFile{}, fmt.Errorf("%s is no regular file, has hard links, or is too large", name)
	}
	text, err := io.ReadAll(io.LimitReader(handle, compose.MaxFiles+1))
	return foundFile{true, string(text), stat.Uid, stat.Gid, fs.FileMode(stat.Mode).Perm()}, err
}

// subtree opens a directory in t, and creates what is missing of it for the owner of its parent.
func (t tree) subtree(name string) (tree, error) {
	dir, err := openAt(int(t.dir.Fd()), name, unix.O_DIRECTORY)
	if !errors.Is(err, fs.ErrNotExist) || name == "." {
		return tree{dir}, err
	}
	parent, err := t.subtree(path.Dir(name))
	if err != nil {
		return tree{}, err
	}
	defer parent.close()
	at, stat := int(parent.dir.Fd()), unix.Stat_t{}
	if err := cmp.Or(unix.Fstat(at, &stat), unix.Mkdirat(at, path.Base(name), 0o755)); err != nil {
		return tree{}, err
	}
	if dir, err = openAt(at, path.Base(name), unix.O_DIRECTORY); err != nil {
		return tree{}, err
	}
	if _, err = dir.Readdirnames(1); errors.Is(err, io.EOF) {
		err = cmp.Or(dir.Chown(int(stat.Uid), int(stat.Gid)), dir.Chmod(0o755), parent.dir.Sync())
	} else if err == nil { // another directory has been put in its place
		err = errChanged
	}
	if err != nil {
		dir.Close()
	}
	return tree{dir}, err
}

var errChanged = errors.New("it was changed at the same time")

// replacement is the new text of a file. newMode is for one that does not exist.
type replacement struct {
	name    string
	old     foundFile
	text    string
	newMode fs.FileMode
}

// replace is atomic and durable. It fails if the file is no longer as it was read.
func (t tree) replace(r replacement) error {
	parent, err := t.subtree(path.Dir(r.name))
	if err != nil {
		return err
	}
	defer parent.close()
	at, name, like, flags := int(parent.dir.Fd()), path.Base(r.name), r.old, uint(0)
	if !like.exists {
		var stat unix.Stat_t
		if err := unix.Fstat(at, &stat); err != nil {
			return err
		}
		like, flags = foundFile{uid: stat.Uid, gid: stat.Gid, mode: r.newMode}, unix.RENAME_NOREPLACE
	}
	partial := ".rookery-" + rand.Text()
	fd, err := unix.Openat(at, partial, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), r.name)
	_, err = file.WriteString(r.text)
	err = cmp.Or(err, file.Chown(int(like.uid), int(like.gid)), file.Chmod(like.mode), file.Sync(), file.Close())
	if now, unread := parent.read(name); err == nil && (unread != nil || now != r.old) {
		err = cmp.Or(unread, errChanged)
	}
	if err == nil {
		err = unix.Renameat2(at, partial, at, name, flags)
	}
	if err != nil {
		return errors.Join(err, unix.Unlinkat(at, partial, 0))
	}
	return parent.dir.Sync()
}
