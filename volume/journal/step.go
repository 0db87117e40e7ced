package journal

import (
	"cmp"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// step is a change with what it works on.
type step struct {
	*Change
	entries   []entry // of Path and Other, as far as it changes names
	file      int     // what gets Attr; NoFile: nothing does
	own       bool    // file is to be closed
	unwritten []byte  // of Data
}

func (t Tree) step(c *Change, file int) (s *step, err error) {
	s = &step{Change: c, file: file}
	var names []string
	switch {
	case c.Op == Create || c.Op == Remove || c.publishes():
		names = []string{c.Path}
	case c.Op == Link || c.Op == Rename:
		names = []string{c.Path, c.Other}
	case file != NoFile:
	case c.Op == Write || c.Op == Allocate:
		s.file, err = t.Open(c.Path, unix.O_WRONLY|unix.O_NONBLOCK)
		s.own = err == nil
	default:
		s.file, err = t.Open(c.Path, unix.O_PATH)
		s.own = err == nil
	}
	for _, name := range names {
		at, failed := t.entry(name)
		s.entries, err = append(s.entries, at), cmp.Or(err, failed)
	}
	if err != nil {
		s.close()
	}
	return s, err
}

func (s *step) close() {
	for _, at := range s.entries {
		at.close()
	}
	if s.own {
		unix.Close(s.file)
	}
}

func (s *step) perform() error {
	switch at := s.entries; s.Op {
	case Create:
		return s.create(at[0])
	case Link:
		if s.publishes() {
			return unix.Linkat(unix.AT_FDCWD, beneath.Self(s.file), at[0].dir, at[0].name, unix.AT_SYMLINK_FOLLOW)
		}
		return unix.Linkat(at[1].dir, at[1].name, at[0].dir, at[0].name, 0)
	case Remove:
		return unix.Unlinkat(at[0].dir, at[0].name, int(s.Flags))
	case Rename:
		return unix.Renameat2(at[0].dir, at[0].name, at[1].dir, at[1].name, uint(s.Flags))
	case Write:
		return s.write()
	case Truncate:
		return unix.Truncate(beneath.Self(s.file), s.Length)
	case Allocate:
		return s.allocate()
	case Chown:
		return s.chown()
	case Chmod:
		return s.chmod()
	case Touch:
		return touch(s.file, s.Attr.Atime, s.Attr.Mtime)
	case SetXattr:
		return unix.Setxattr(beneath.Self(s.file), s.Other, s.Data, int(s.Flags))
	case RemoveXattr:
		return unix.Removexattr(beneath.Self(s.file), s.Other)
	}
	return fmt.Errorf("the operation %d is of a later version: %w", s.Op, errors.ErrUnsupported)
}

// redo is perform for a replay, which reserves no space: a mirror may lack it, and a snapshot does not carry it either.
func (s *step) redo() error {
	if s.Op != Allocate {
		return s.perform()
	}
	if s.Flags&(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_ZERO_RANGE) != 0 {
		if err := unix.Fallocate(s.file, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, s.Offset, s.Length); err != nil {
			return err
		}
	}
	var st unix.Stat_t
	if err := unix.Fstat(s.file, &st); err != nil || s.Flags&unix.FALLOC_FL_KEEP_SIZE != 0 || st.Size >= s.Offset+s.Length {
		return err
	}
	return unix.Ftruncate(s.file, s.Offset+s.Length)
}

func (s *step) create(at entry) (err error) {
	switch mode := s.Attr.Mode; mode & unix.S_IFMT {
	case unix.S_IFDIR:
		err = unix.Mkdirat(at.dir, at.name, mode&^unix.S_IFMT)
	case unix.S_IFLNK:
		err = unix.Symlinkat(s.Other, at.dir, at.name)
	default:
		err = unix.Mknodat(at.dir, at.name, mode, int(s.Offset))
	}
	if err != nil {
		return err
	}
	if s.file, err = at.open(unix.O_PATH); err != nil {
		return errors.Join(err, ErrUncertain)
	}
	s.own = true
	return nil
}

func (s *step) write() error {
	n, err := unix.Pwrite(s.file, s.Data, s.Offset)
	if s.unwritten = nil; err == nil && n < len(s.Data) {
		s.Data, s.unwritten = s.Data[:n], s.Data[n:]
	}
	return err
}

// allocate may fail after it has extended the file, or made a part of a hole.
func (s *step) allocate() error {
	var before, after unix.Stat_t
	if err := unix.Fstat(s.file, &before); err != nil {
		return err
	}
	err := unix.Fallocate(s.file, s.Flags, s.Offset, s.Length)
	if err != nil && err != unix.EOPNOTSUPP &&
		(s.Flags&^unix.FALLOC_FL_KEEP_SIZE != 0 || unix.Fstat(s.file, &after) != nil || after.Size != before.Size) {
		return errors.Join(err, ErrUncertain)
	}
	return err
}

// chown leaves an ID of all ones as it is.
func (s *step) chown() error {
	return unix.Fchownat(s.file, "", int(int32(s.Attr.UID)), int(int32(s.Attr.GID)), unix.AT_EMPTY_PATH)
}

func (s *step) chmod() error { return unix.Chmod(beneath.Self(s.file), s.Attr.Mode&^unix.S_IFMT) }

// observe notes what the kernel has chosen.
func (s *step) observe() (err error) {
	if s.file != NoFile {
		s.Attr, err = attrOf(s.file)
	}
	for i, at := range s.entries {
		dir, failed := attrOf(at.dir)
		s.Dirs[i], err = dir.Mtime, cmp.Or(err, failed)
	}
	return err
}

// restore is the opposite of observe.
func (s *step) restore() error {
	for i, at := range s.entries {
		if err := touch(at.dir, Time{Nsec: unix.UTIME_OMIT}, s.Dirs[i]); err != nil {
			return err
		}
	}
	if s.file == NoFile {
		return nil
	}
	is, err := attrOf(s.file)
	owned := is.UID == s.Attr.UID && is.GID == s.Attr.GID
	if err == nil && !owned {
		err = s.chown()
	}
	if err == nil && is.Mode&unix.S_IFMT != unix.S_IFLNK && (is.Mode != s.Attr.Mode || !owned) {
		err = s.chmod()
	}
	return cmp.Or(err, touch(s.file, s.Attr.Atime, s.Attr.Mtime))
}

func attrOf(fd int) (Attr, error) {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	a := Attr{Mode: st.Mode, UID: st.Uid, GID: st.Gid}
	a.Atime.Sec, a.Atime.Nsec = st.Atim.Unix()
	a.Mtime.Sec, a.Mtime.Nsec = st.Mtim.Unix()
	return a, err
}

func touch(fd int, atime, mtime Time) error {
	times := make([]unix.Timespec, 2)
	for i, t := range []Time{atime, mtime} {
		assign(&times[i].Sec, t.Sec)
		assign(&times[i].Nsec, t.Nsec)
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, beneath.Self(fd), times, 0)
}

// assign sets a field whose width depends on the architecture.
func assign[T int32 | int64](field *T, n int64) { *field = T(n) }
