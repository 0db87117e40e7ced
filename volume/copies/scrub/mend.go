package scrub

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Read returns what a snapshot on another peer than the flaw's has in its place. It fails if that cannot be read.
func (f Flaw) Read(snapshot string) (data []byte, err error) {
	if f.Length <= 0 || f.Length > chunk {
		return nil, fmt.Errorf("%d bytes are no part of a chunk", f.Length)
	}
	page := int64(os.Getpagesize())
	err = f.in(snapshot, func(fd int) error {
		return direct(fd, func(file *os.File) (err error) {
			data, err = readAt(file, make([]byte, chunk)[:(f.Length+page-1)/page*page], f.Offset)
			return err
		})
	})
	return data[:min(int64(len(data)), f.Length)], err
}

// Refute tells whether what [Flaw.Read] would return is in a chunk that no longer has its checksum.
func (s Sums) Refute(f Flaw, snapshot string) (bool, error) {
	scan := Scan{Before: s, After: Sums{}, buf: make([]byte, chunk)}
	err := f.in(snapshot, func(fd int) error {
		return direct(fd, func(file *os.File) error {
			version, err := versionOf(file, false)
			return cmp.Or(err, scan.chunk(file, version, Flaw{Offset: f.Offset / chunk * chunk}, chunk))
		})
	})
	return len(scan.Flaws) > 0, err
}

// Overwrite mends a snapshot in place, with what [Flaw.Read] has returned for the same snapshot. A file with a Version
// is mended only if it still has that, and nobody may write meanwhile.
func (f Flaw) Overwrite(tree string, data []byte) error {
	return f.change(tree, data, func(file *os.File) error {
		if is, err := versionOf(file, true); f.Version != "" && is != f.Version {
			return cmp.Or(err, errors.New("the file has changed meanwhile"))
		}
		_, err := file.WriteAt(data, f.Offset)
		return err
	})
}

// Replace mends a tree on btrfs with what [Flaw.Read] has returned for a snapshot. If the tree may have changed since,
// unchangedSince is the path of that snapshot here, and nobody may write meanwhile: the blocks are replaced only if both
// still share them, which proves that no write is taken back.
//
// They are cloned from a temporary file, because a write to a file's last block would read that first.
func (f Flaw) Replace(tree, unchangedSince string, data []byte) error {
	good, err := os.OpenFile(filepath.Dir(tree), os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer good.Close()
	if _, err := good.WriteAt(data, f.Offset); err != nil {
		return err
	}
	return f.change(tree, data, func(file *os.File) error {
		err := errors.Join(good.Sync(), file.Sync()) // what is only in memory still looks shared
		if err == nil && unchangedSince != "" {
			err = f.shared(file, unchangedSince)
		}
		if err != nil {
			return err
		}
		return unix.IoctlFileCloneRange(int(file.Fd()), &unix.FileCloneRange{
			Src_fd: int64(good.Fd()), Src_offset: uint64(f.Offset), Src_length: uint64(f.Length), Dest_offset: uint64(f.Offset),
		})
	})
}

// shared is an error unless a file has the very blocks of a snapshot in the flaw's place.
func (f Flaw) shared(file *os.File, snapshot string) error {
	return f.in(snapshot, func(fd int) error {
		return direct(fd, func(old *os.File) error {
			upTo := f.Offset
			for _, r := range beneath.Shared(file, old) {
				if r.Begin <= upTo {
					upTo = max(upTo, r.End)
				}
			}
			if upTo < f.Offset+f.Length {
				return errors.New("its copy may be older than the damaged blocks")
			}
			return nil
		})
	})
}

// change has a file open for writing, if data fits the flaw. It keeps its times and capabilities, which a write changes.
func (f Flaw) change(tree string, data []byte, write func(*os.File) error) error {
	if int64(len(data)) != f.Length || f.Sum != nil && *f.Sum != crc32.ChecksumIEEE(data) {
		return errors.New("it has another version of the file")
	}
	return f.in(tree, func(fd int) error {
		accessed, modified, err1 := beneath.Times(fd)
		attrs, err2 := beneath.Xattrs(fd)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		return beneath.Regular(fd, os.O_RDWR, func(file *os.File) (err error) {
			if err := write(file); err != nil {
				return err
			}
			for _, a := range attrs {
				if a.Name == "security.capability" {
					err = unix.Setxattr(beneath.Self(fd), a.Name, a.Value, 0)
				}
			}
			return errors.Join(err, beneath.SetTimes(fd, accessed, modified), file.Sync())
		})
	})
}

func (f Flaw) in(tree string, do func(fd int) error) error {
	d, err := beneath.Open(tree)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.On(f.Path, do)
}
