package stream

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// tree is a directory that is filled with what a stream says. No path of a stream leads out of it:
// the kernel resolves them below root, and follows no symbolic link, which a stream could have made.
type tree struct {
	root *beneath.Dir
	// own are the inodes with several names that are of this tree alone; nil: all inodes are.
	own  map[uint64]bool
	uuid string // of the snapshot that is sent, on the machine that has taken it

	// written is open for more writes, because they come one after the other.
	written     *os.File
	writtenPath string
	unflushed   int // bytes that it was given since they were last on their way to the disk
	await       int // see [Incoming.Await]
}

func openTree(path string, own map[uint64]bool) (*tree, error) {
	root, err := beneath.Open(path)
	return &tree{root: root, own: own}, err
}

func (t *tree) close() error { return errors.Join(t.closeWritten(), t.root.Close()) }

func (t *tree) closeWritten() error {
	f := t.written
	if f == nil {
		return nil
	}
	var err error
	if t.await--; t.await >= 0 {
		err = t.flush(unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	} else if t.unflushed > 0 {
		err = t.flush(unix.SYNC_FILE_RANGE_WRITE)
	}
	t.written = nil
	return errors.Join(err, f.Close())
}

// flushAfter is how many bytes may wait in memory. If they were many, an fsync of others would wait for all of them.
const flushAfter = 1 << 20

func (t *tree) flush(flags int) error {
	t.unflushed = 0
	return unix.SyncFileRange(int(t.written.Fd()), 0, 0, flags)
}

// do is one command.
func (t *tree) do(c *command) error {
	path := c.text(attrPath)
	if c.attrs[attrNoCOW] != nil && c.kind != cmdMkfile && c.kind != cmdMkdir {
		if err := t.take(path); err != nil {
			return err
		}
		if err := t.root.On(path, c.setNoCOW); err != nil {
			return err
		}
	}
	switch c.kind {
	case cmdWrite:
		return t.write(path, c.attrs[attrData], int64(c.number(attrOffset)))
	case cmdClone:
		return t.clone(path, c)
	case cmdTruncate: // it writes zeros to the rest of the last block
		f, err := t.forWriting(path)
		if err != nil {
			return err
		}
		return f.Truncate(int64(c.number(attrSize)))
	}
	if err := t.closeWritten(); err != nil { // its name may change
		return err
	}
	switch c.kind {
	case cmdSubvolume, cmdSnapshot:
		t.uuid = c.text(attrUUID)
		return nil
	case cmdMkfile:
		return t.mknod(c, unix.S_IFREG|0o600, 0)
	case cmdMkfifo:
		return t.mknod(c, unix.S_IFIFO|0o600, 0)
	case cmdMksock:
		return t.mknod(c, unix.S_IFSOCK|0o600, 0)
	case cmdMknod:
		return t.mknod(c, uint32(c.number(attrMode)), int(c.number(attrDevice)))
	case cmdMkdir:
		return t.create(c, func(dir int, name string) error { return unix.Mkdirat(dir, name, 0o700) })
	case cmdSymlink:
		return t.create(c, func(dir int, name string) error { return unix.Symlinkat(c.text(attrPathLink), dir, name) })
	case cmdUnlink:
		return t.in(path, func(dir int, name string) error { return unix.Unlinkat(dir, name, 0) })
	case cmdRmdir:
		return t.despitePlaceholders(path, rmdir)
	case cmdRename:
		return t.in(path, func(from int, old string) error {
			return t.in(c.text(attrPathTo), func(to int, name string) error { return unix.Renameat(from, old, to, name) })
		})
	case cmdLink:
		return t.link(c.text(attrPathLink), path)
	}
	if err := t.take(path); err != nil {
		return err
	}
	return t.root.On(path, func(fd int) error { return change(fd, c) })
}

func (t *tree) link(from, to string) error {
	if err := t.take(from); err != nil {
		return err
	}
	if err := t.root.Link(from, to); err != nil || t.own == nil {
		return err
	}
	stat, err := t.root.Stat(to)
	if stat != nil {
		t.own[stat.Ino] = true
	}
	return err
}

// change is a command that changes what is there. fd may be a symbolic link itself.
func change(fd int, c *command) error {
	self := beneath.Self(fd)
	if (c.kind == cmdSetXattr || c.kind == cmdRemoveXattr) && c.text(attrXattrName) == beneath.Label {
		return nil // the kernel's streams have it
	}
	switch c.kind {
	case cmdSetXattr:
		return c.unlessProperty(unix.Setxattr(self, c.text(attrXattrName), c.attrs[attrXattrData], 0))
	case cmdRemoveXattr:
		err := unix.Removexattr(self, c.text(attrXattrName))
		if errors.Is(err, unix.ENODATA) && c.text(attrXattrName) == "security.capability" {
			return nil // a write or a new owner has taken it away
		}
		return c.unlessProperty(err)
	case cmdChmod:
		return unix.Chmod(self, uint32(c.number(attrMode)))
	case cmdChown:
		return chown(fd, int(c.number(attrUID)), int(c.number(attrGID)))
	case cmdUtimes:
		accessed, modified := c.attrs[attrAccessed], c.attrs[attrModified]
		if len(accessed) != timeSize || len(modified) != timeSize {
			return errStream
		}
		return beneath.SetTimes(fd, timeOf(accessed), timeOf(modified))
	}
	return errors.New("it is not known")
}

// chown keeps the setuid and setgid bits, which a new owner takes away: the kernel sends a mode only if it has changed.
func chown(fd, uid, gid int) error {
	var was unix.Stat_t
	if err := unix.Fstat(fd, &was); err != nil {
		return err
	}
	if err := unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH); err != nil || was.Mode&(unix.S_ISUID|unix.S_ISGID) == 0 {
		return err
	}
	return unix.Chmod(beneath.Self(fd), was.Mode&0o7777)
}

func timeOf(b []byte) time.Time {
	return time.Unix(int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint32(b[8:])))
}

// unlessProperty is the error of a command about an extended attribute, unless that is a property of btrfs (such as
// compression) that is not here: other file systems have none, and so their copies lack it.
func (c *command) unlessProperty(err error) error {
	absent := errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENODATA)
	if absent && strings.HasPrefix(c.text(attrXattrName), "btrfs.") {
		return nil
	}
	return err
}

func (c *command) setNoCOW(fd int) error { return beneath.SetNoCOW(fd, c.number(attrNoCOW) != 0) }

func (t *tree) mknod(c *command, mode uint32, device int) error {
	return t.create(c, func(dir int, name string) error { return unix.Mknodat(dir, name, mode, device) })
}

// create has something made at a command's path. It gets what the stream says, and nothing from its directory.
func (t *tree) create(c *command, do func(dir int, name string) error) error {
	path := c.text(attrPath)
	if err := t.despitePlaceholders(path, do); err != nil {
		return err
	}
	return t.root.On(path, func(fd int) error { return errors.Join(beneath.DropACLs(fd), c.setNoCOW(fd)) })
}

func (t *tree) write(path string, data []byte, offset int64) error {
	f, err := t.forWriting(path)
	if err != nil {
		return err
	}
	if len(bytes.Trim(data, "\x00")) > 0 {
		_, err := f.WriteAt(data, offset)
		if t.unflushed += len(data); err == nil && t.unflushed >= flushAfter {
			err = t.flush(unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER)
		}
		return err
	}
	// A stream has zeros for holes that are new in a file.
	info, err := f.Stat()
	if err == nil && info.Size() < offset+int64(len(data)) {
		err = f.Truncate(offset + int64(len(data)))
	}
	if err == nil && len(data) > 0 {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, int64(len(data)))
	}
	return err
}

// clone has a part of a file share the blocks of another part of the same snapshot.
func (t *tree) clone(path string, c *command) error {
	if c.text(attrCloneUUID) != t.uuid {
		return errors.New("it refers to another snapshot")
	}
	f, err := t.forWriting(path)
	if err != nil {
		return err
	}
	offset, length, to := c.number(attrCloneOffset), c.number(attrCloneLength), c.number(attrOffset)
	return t.root.On(c.text(attrClonePath), func(fd int) error {
		return beneath.Regular(fd, os.O_RDONLY, func(from *os.File) error {
			err := unix.IoctlFileCloneRange(int(f.Fd()), &unix.FileCloneRange{Src_fd: int64(from.Fd()), Src_offset: offset, Src_length: length, Dest_offset: to})
			if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL) { // this file system shares no blocks, or larger ones
				_, err = io.Copy(io.NewOffsetWriter(f, int64(to)), io.NewSectionReader(from, int64(offset), int64(length)))
			}
			return err
		})
	})
}

func (t *tree) forWriting(path string) (*os.File, error) {
	if t.written != nil && t.writtenPath == path {
		return t.written, nil
	}
	if err := t.closeWritten(); err != nil {
		return nil, err
	}
	if err := t.take(path); err != nil {
		return nil, err
	}
	err := t.root.On(path, func(fd int) error {
		return beneath.Regular(fd, os.O_RDWR, func(f *os.File) error {
			keep, err := unix.Dup(int(f.Fd()))
			t.written, t.writtenPath = os.NewFile(uintptr(keep), path), path
			return err
		})
	})
	return t.written, err
}

// in calls do with the directory of a path and the name in it. The directory keeps its times: names
// that a stream uses for a moment only change them, and it does not always set them again.
func (t *tree) in(path string, do func(dir int, name string) error) error {
	return t.root.Change(path, do)
}

// take makes sure that what is at a path can be changed: other snapshots may have the same inode, and keep it.
func (t *tree) take(path string) error {
	if t.own == nil || path == "" {
		return nil
	}
	return t.root.On(path, func(fd int) error {
		var stat unix.Stat_t
		if err := unix.Fstat(fd, &stat); err != nil || stat.Mode&unix.S_IFMT == unix.S_IFDIR || stat.Nlink == 1 || t.own[stat.Ino] {
			return err
		}
		return t.root.Unshare(context.Background(), path)
	})
}
