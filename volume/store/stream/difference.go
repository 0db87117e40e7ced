package stream

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

const (
	// piece is how much of a file one command has, as the kernel's, and block what is compared at a time.
	piece = 48 << 10
	block = 4 << 10
)

// Difference calls do with the stream that [WriteDifference] writes.
func Difference(ctx context.Context, base, dir string, do func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		buffer := bufio.NewWriterSize(w, 256<<10)
		err := WriteDifference(ctx, buffer, base, dir)
		w.CloseWithError(errors.Join(err, buffer.Flush()))
	}()
	err := do(bufio.NewReaderSize(r, 256<<10))
	r.Close()
	<-written
	return err
}

// WriteDifference writes what the kernel writes for snapshots on btrfs, for two directories that do not change: what
// makes a copy of base into one of dir. An empty base is an empty directory. Inodes that both have are taken as equal.
// Paths may have any length. For them the stream uses names at the top that begin with ".rookery-" and dir's own name,
// which is the ID of a snapshot: nothing in the snapshot can have them.
func WriteDifference(ctx context.Context, w io.Writer, base, dir string) (err error) {
	out := &writer{w: w, spare: ".rookery-" + filepath.Base(dir)}
	d := &difference{ctx: ctx, out: out, first: map[uint64]string{}, became: map[uint64]uint64{}}
	if d.now, err = beneath.Open(dir); err != nil {
		return err
	}
	defer d.now.Close()
	if base != "" {
		if d.then, err = beneath.Open(base); err != nil {
			return err
		}
		defer d.then.Close()
	}
	if err := d.out.head(); err != nil {
		return err
	}
	if err := d.out.put(cmdSubvolume, "", attr{attrUUID, make([]byte, 16)}); err != nil {
		return err
	}
	if d.then != nil {
		if err := errors.Join(d.then.Walk("", d.gone), d.now.Walk("", d.known)); err != nil {
			return err
		}
	}
	if err := d.now.Walk("", d.there); err != nil {
		return err
	}
	for _, path := range []string{dir, cmp.Or(base, dir)} { // a walk leaves out what goes meanwhile
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("a snapshot was deleted while it was sent: %w", err)
		}
	}
	return d.out.end()
}

type difference struct {
	ctx       context.Context
	out       *writer
	then, now *beneath.Dir // then is nil without a base
	// first has a name of each inode of now that has several, and became what the inodes of then are now.
	first  map[uint64]string
	became map[uint64]uint64
}

func kind(stat *unix.Stat_t) uint32 { return stat.Mode & unix.S_IFMT }

// gone deletes what is not there any more, or is something else now.
func (d *difference) gone(path string, _ int, was *unix.Stat_t) error {
	is, err := d.now.Stat(path)
	if err != nil || is != nil && kind(is) == kind(was) && !placeholder(is) {
		return errors.Join(err, d.ctx.Err())
	}
	if err := d.remove(path); err != nil {
		return err
	}
	return beneath.ErrSkip
}

// remove deletes what then has at a path, and all below.
func (d *difference) remove(path string) error {
	type entry struct {
		path string
		kind uint16
	}
	var all []entry
	err := d.then.Walk(path, func(path string, _ int, stat *unix.Stat_t) error {
		e := entry{path, cmdUnlink}
		if kind(stat) == unix.S_IFDIR {
			e.kind = cmdRmdir
		}
		if !placeholder(stat) {
			all = append(all, e)
		}
		return nil
	})
	for _, e := range slices.Backward(all) { // what is in a directory comes after it
		err = errors.Join(err, d.out.put(e.kind, e.path))
	}
	return err
}

// known changes files with several names of which then has one: new names are given to that, and its data is not sent.
func (d *difference) known(path string, fd int, is *unix.Stat_t) error {
	if is.Nlink == 1 || kind(is) == unix.S_IFDIR || d.first[is.Ino] != "" {
		return nil
	}
	if was, err := d.then.Stat(path); err != nil || was == nil || kind(was) != kind(is) {
		return err
	}
	return d.there(path, fd, is)
}

// there makes or changes what is there now.
func (d *difference) there(path string, fd int, is *unix.Stat_t) error {
	known := kind(is) != unix.S_IFDIR && d.first[is.Ino] == path
	if d.ctx.Err() != nil || known || placeholder(is) {
		return d.ctx.Err()
	}
	if d.then == nil {
		return d.make(path, fd, is, path != "")
	}
	err := d.then.On(path, func(old int) error {
		var was unix.Stat_t
		if err := unix.Fstat(old, &was); err != nil {
			return err
		}
		if kind(&was) != kind(is) {
			return unix.ENOENT // it was deleted above
		}
		if placeholder(&was) {
			return d.replace(path, fd, is)
		}
		return d.change(path, fd, is, old, &was)
	})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return d.make(path, fd, is, true)
	}
	return err
}

// make writes something that is new.
func (d *difference) make(path string, fd int, is *unix.Stat_t, missing bool) error {
	if linked, err := d.linked(path, is); linked || err != nil {
		return err
	}
	var flags []attr
	noCOW, err := beneath.NoCOW(fd)
	if err != nil {
		return err
	}
	if noCOW {
		flags = append(flags, noCOWAttr(true))
	}
	switch kind(is) {
	case unix.S_IFDIR:
		if missing {
			err = d.out.put(cmdMkdir, path, flags...)
		} else if noCOW {
			err = d.noCOW(path, is, true)
		}
	case unix.S_IFREG:
		if err = d.out.put(cmdMkfile, path, flags...); err == nil {
			err = beneath.Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(f *os.File) error { return d.data(path, f, is.Size) })
		}
	case unix.S_IFLNK:
		var target string
		if target, err = beneath.Readlink(fd); err == nil {
			err = d.out.put(cmdSymlink, path, attr{attrPathLink, target})
		}
	case unix.S_IFIFO:
		err = d.out.put(cmdMkfifo, path)
	case unix.S_IFSOCK:
		err = d.out.put(cmdMksock, path)
	default:
		err = d.out.put(cmdMknod, path, attr{attrMode, uint64(is.Mode)}, attr{attrDevice, is.Rdev})
	}
	if err != nil {
		return err
	}
	return d.meta(path, fd, is, nil)
}

// replace writes a directory where the receiver may have a placeholder or nothing: a rename works in both cases.
func (d *difference) replace(path string, fd int, is *unix.Stat_t) error {
	if err := errors.Join(d.out.put(cmdMkdir, d.out.spare), d.out.place(path)); err != nil {
		return err
	}
	return d.make(path, fd, is, false)
}

// noCOW writes that a directory has got or lost that attribute, with a command that changes nothing else.
func (d *difference) noCOW(path string, is *unix.Stat_t, set bool) error {
	return d.out.put(cmdChmod, path, attr{attrMode, uint64(is.Mode & 0o7777)}, noCOWAttr(set))
}

// linked writes another name of an inode that has one already.
func (d *difference) linked(path string, is *unix.Stat_t) (bool, error) {
	if is.Nlink == 1 || kind(is) == unix.S_IFDIR {
		return false, nil
	}
	first, linked := d.first[is.Ino]
	if !linked {
		d.first[is.Ino] = path
		return false, nil
	}
	return true, d.out.link(first, path)
}

// data writes what is in a new file.
func (d *difference) data(path string, f *os.File, size int64) error {
	buf := make([]byte, piece)
	err := beneath.Data(f, size, func(offset, length int64) error {
		for end := offset + length; offset < end; offset += piece {
			if d.ctx.Err() != nil {
				return d.ctx.Err()
			}
			n, err := f.ReadAt(buf[:min(piece, end-offset)], offset)
			if err != nil {
				return err
			}
			if err := d.out.put(cmdWrite, path, attr{attrOffset, uint64(offset)}, attr{attrData, buf[:n]}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || size == 0 {
		return err
	}
	return d.out.put(cmdTruncate, path, attr{attrSize, uint64(size)})
}

// meta writes all that is said of something, in an order in which no step takes back another.
func (d *difference) meta(path string, fd int, is *unix.Stat_t, gone []string) error {
	err := d.out.put(cmdChown, path, attr{attrUID, uint64(is.Uid)}, attr{attrGID, uint64(is.Gid)})
	for _, name := range gone {
		err = errors.Join(err, d.out.put(cmdRemoveXattr, path, attr{attrXattrName, name}))
	}
	if kind(is) != unix.S_IFLNK {
		err = errors.Join(err, d.out.put(cmdChmod, path, attr{attrMode, uint64(is.Mode & 0o7777)}))
	}
	attrs, err2 := beneath.Xattrs(fd)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	for _, x := range attrs {
		if err := d.out.put(cmdSetXattr, path, attr{attrXattrName, x.Name}, attr{attrXattrData, x.Value}); err != nil {
			return err
		}
	}
	_, modified, err := beneath.Times(fd) // to read it for this may have counted as an access
	if err != nil {
		return err
	}
	return d.out.put(cmdUtimes, path, attr{attrAccessed, modified}, attr{attrModified, modified})
}
