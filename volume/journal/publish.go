package journal

import (
	"crypto/rand"
	"io"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// publishes reports whether a change gives a file its first name, as linkat does after O_TMPFILE.
func (c *Change) publishes() bool { return c.Op == Link && c.Other == "" }

// Record passes to add the journal entries for c, which [Tree.Make] has just applied. Usually the only entry is c itself.
//
// Writes to an unnamed file (O_TMPFILE) are not journaled. When c links such a file, Record emits entries that create it under
// a temporary name and then rename it, so a truncated journal never leaves a partial file under the real name.
func (t Tree) Record(c *Change, file int, add func(*Change)) error {
	if !c.publishes() {
		add(c)
		return nil
	}
	dir := path.Dir(c.Path)
	temporary := path.Join(dir, ".rookery-link-"+rand.Text())
	emit := func(part Change) {
		part.Volume, part.Path, part.Attr, part.Dirs = c.Volume, temporary, c.Attr, [2]Time{c.Dirs[0], c.Dirs[0]}
		add(&part)
	}
	emit(Change{Op: Create})
	if err := beneath.Regular(file, os.O_RDONLY, func(f *os.File) error { return recordContent(f, emit) }); err != nil {
		return err
	}
	if err := t.recordXattrs(dir, file, emit); err != nil {
		return err
	}
	emit(Change{Op: Rename, Other: c.Path})
	return nil
}

func recordContent(f *os.File, emit func(Change)) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	emit(Change{Op: Truncate, Length: size})
	buffer := make([]byte, min(size, readAhead))
	return beneath.Data(f, size, func(offset, length int64) error {
		for end := offset + length; offset < end; offset += int64(len(buffer)) {
			data := buffer[:min(end-offset, int64(len(buffer)))]
			if _, err := f.ReadAt(data, offset); err != nil {
				return err
			}
			emit(Change{Op: Write, Offset: offset, Data: data})
		}
		return nil
	})
}

// recordXattrs also removes the ACL that the replay's file inherits from its directory, if the real file has none.
func (t Tree) recordXattrs(dir string, file int, emit func(Change)) error {
	fd, err := t.Open(dir, unix.O_PATH)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	xattrs, err := beneath.Xattrs(file)
	hasACL := slices.ContainsFunc(xattrs, func(x beneath.Xattr) bool { return x.Name == beneath.AccessACL })
	if _, absent := unix.Getxattr(beneath.Self(fd), beneath.DefaultACL, nil); absent == nil && !hasACL {
		emit(Change{Op: RemoveXattr, Other: beneath.AccessACL})
	}
	for _, x := range xattrs {
		emit(Change{Op: SetXattr, Other: x.Name, Data: x.Value})
	}
	return err
}
