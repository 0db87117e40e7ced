package stream

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// change writes how something differs from what then has there, of the same kind.
func (d *difference) change(path string, fd int, is *unix.Stat_t, old int, was *unix.Stat_t) error {
	identical := is.Ino == was.Ino && is.Dev == was.Dev
	noCOW, hadNoCOW := false, false
	if !identical {
		var err, err2 error
		noCOW, err = beneath.NoCOW(fd)
		if hadNoCOW, err2 = beneath.NoCOW(old); err != nil || err2 != nil {
			return errors.Join(err, err2)
		}
	}
	if kind(is) == unix.S_IFDIR && noCOW != hadNoCOW {
		if err := d.noCOW(path, is, noCOW); err != nil {
			return err
		}
	}
	if kind(is) != unix.S_IFDIR {
		// Names of one inode then are to be names of one inode now.
		now, taken := d.became[was.Ino]
		first, linked := d.first[is.Ino]
		if linked && is.Nlink > 1 && now == is.Ino && first != path {
			return nil
		}
		same, err := sameTarget(fd, is, old, was)
		if err != nil {
			return err
		}
		if taken || linked && is.Nlink > 1 || !same || noCOW != hadNoCOW { // a file gets NOCOW only while it is empty
			if err := d.out.put(cmdUnlink, path); err != nil {
				return err
			}
			return d.make(path, fd, is, true)
		}
		d.became[was.Ino] = is.Ino
		if is.Nlink > 1 {
			d.first[is.Ino] = path
		}
	}
	if identical {
		return nil
	}
	return d.update(path, fd, is, old, was)
}

// update writes the data and the metadata in which an inode differs from the one that the receiver has for it.
func (d *difference) update(path string, fd int, is *unix.Stat_t, old int, was *unix.Stat_t) error {
	written := false
	if kind(is) == unix.S_IFREG {
		err := beneath.Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(f *os.File) error {
			return beneath.Regular(old, os.O_RDONLY|unix.O_NOATIME, func(before *os.File) (err error) {
				written, err = d.rewrite(path, f, is.Size, before, was.Size)
				return err
			})
		})
		if err != nil {
			return err
		}
	}
	gone, err := lost(fd, old)
	if err != nil {
		return err
	}
	same := is.Mode == was.Mode && is.Uid == was.Uid && is.Gid == was.Gid && is.Mtim == was.Mtim
	if same && !written && gone != nil && len(gone) == 0 {
		return nil
	}
	return d.meta(path, fd, is, gone)
}

// sameTarget is whether a symbolic link or a device leads where it did; true for all else.
func sameTarget(fd int, is *unix.Stat_t, old int, was *unix.Stat_t) (bool, error) {
	if kind(is) != unix.S_IFLNK {
		return is.Rdev == was.Rdev, nil
	}
	now, err := beneath.Readlink(fd)
	before, err2 := beneath.Readlink(old)
	return now == before, errors.Join(err, err2)
}

// rewrite writes the blocks of a file that are not what they were.
func (d *difference) rewrite(path string, f *os.File, size int64, before *os.File, was int64) (written bool, err error) {
	if size != was {
		written = true
		if err := d.out.put(cmdTruncate, path, attr{attrSize, uint64(size)}); err != nil {
			return true, err
		}
	}
	now, then, shared := make([]byte, piece), make([]byte, piece), beneath.Shared(f, before)
	for offset := int64(0); offset < size; offset += piece {
		if d.ctx.Err() != nil {
			return written, d.ctx.Err()
		}
		for len(shared) > 0 && shared[0].End <= offset {
			shared = shared[1:]
		}
		if len(shared) > 0 && shared[0].Begin <= offset && shared[0].End >= offset+piece {
			offset = (shared[0].End/piece - 1) * piece // the last piece that is shared as a whole
			continue
		}
		n, err := f.ReadAt(now[:min(piece, size-offset)], offset)
		if err != nil {
			return written, err
		}
		clear(then) // behind its end there would be zeros
		if _, err := before.ReadAt(then[:n], offset); err != nil && !errors.Is(err, io.EOF) {
			return written, err
		}
		from, to := 0, n
		for from < n && bytes.Equal(now[from:min(from+block, n)], then[from:min(from+block, n)]) {
			from += block
		}
		if from >= n {
			next, err := nextData(offset+piece, size, f, before)
			if err != nil {
				return written, err
			}
			offset = max(offset, (next/piece-1)*piece)
			continue
		}
		for last := (to - 1) / block * block; bytes.Equal(now[last:to], then[last:to]); last = (to - 1) / block * block {
			to = last
		}
		written = true
		at := attr{attrOffset, uint64(offset) + uint64(from)}
		if err := d.out.put(cmdWrite, path, at, attr{attrData, now[from:to]}); err != nil {
			return true, err
		}
	}
	return written, nil
}

// nextData returns the first position at or after offset where any of the files has data, or end if there is none before it.
// Callers use it to skip holes: reading those of a large sparse file would make the transfer time out.
func nextData(offset, end int64, files ...*os.File) (int64, error) {
	for _, f := range files {
		switch at, err := f.Seek(offset, unix.SEEK_DATA); {
		case err == nil:
			end = min(end, at)
		case !errors.Is(err, unix.ENXIO): // only a hole follows
			return 0, err
		}
	}
	return end, nil
}

// lost are the extended attributes that something has no more; nil, and not empty, if others have changed.
func lost(fd, old int) ([]string, error) {
	now, err := beneath.Xattrs(fd)
	then, err2 := beneath.Xattrs(old)
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	gone, same := []string{}, len(now) == len(then)
	for _, was := range then {
		i := slices.IndexFunc(now, func(x beneath.Xattr) bool { return x.Name == was.Name })
		if i < 0 {
			gone = append(gone, was.Name)
		}
		same = same && i >= 0 && bytes.Equal(now[i].Value, was.Value)
	}
	if !same && len(gone) == 0 {
		return nil, nil
	}
	return gone, nil
}
