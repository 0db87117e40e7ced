// Package scrub finds the damaged blocks of a tree of files, and writes good ones in their place. Package copies
// decides when, and gets the good ones from other peers.
package scrub

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

const (
	// chunk is how much is read at once, and has one checksum.
	chunk = 1 << 20
	// maxFlaws bounds a scan's memory. The rest is found when these are mended.
	maxFlaws = 10_000
)

// Flaw is a damaged part of a file: whole blocks within one chunk, or up to the file's end.
type Flaw struct {
	Path   string
	Offset int64
	Length int64   // 0: it cannot be mended by blocks
	Sum    *uint32 // that it had; nil: that is not known
	// Version is that of a file that pods may write to; "": the file is in a snapshot.
	Version string
}

// Sums are checksums of chunks, by a hash of the file's version and the offset.
type Sums map[uint64]uint32

// Scan reads files from the disk, past the page cache.
type Scan struct {
	Slow bool // it leaves three quarters of the time to others
	// Before and After are for a file system without checksums: those of the last scan, and those for the next.
	// After is nil elsewhere.
	Before, After Sums
	Flaws         []Flaw

	buf []byte
}

// Files is a [damage.List] of those with flaws.
func (s *Scan) Files() string {
	var paths []string
	for _, f := range s.Flaws {
		paths = append(paths, f.Path)
	}
	return damage.List(paths)
}

// Tree adds the flaws of all files in a directory. live: pods may write to it.
func (s *Scan) Tree(ctx context.Context, dir string, live bool) error {
	d, err := beneath.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	s.buf = make([]byte, chunk)
	err = d.Walk("", func(path string, fd int, stat *unix.Stat_t) error {
		if stat.Mode&unix.S_IFMT != unix.S_IFREG {
			return ctx.Err()
		}
		return direct(fd, func(f *os.File) error { return s.file(ctx, path, f, stat, live) })
	})
	if damage.Is(err) { // of a directory or an inode
		s.Flaws = append(s.Flaws, Flaw{Path: "."})
		return nil
	}
	return err
}

func (s *Scan) file(ctx context.Context, path string, f *os.File, stat *unix.Stat_t, live bool) error {
	was, err := versionOf(f, live)
	if err != nil || was == "" {
		return err
	}
	if live { // from now on a write to mapped memory changes its version too
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return err
		}
	}
	others, next := len(s.Flaws), int64(0)
	err = beneath.Data(f, stat.Size, func(offset, length int64) (err error) {
		for next = max(next, offset/chunk*chunk); err == nil && next < offset+length; next += chunk {
			began, part := time.Now(), Flaw{Path: path, Offset: next, Length: min(chunk, stat.Size-next)}
			if err = cmp.Or(s.chunk(f, was, part, int64(stat.Blksize)), ctx.Err()); s.Slow {
				backoff.Sleep(ctx, 3*time.Since(began))
			}
		}
		return err
	})
	if err != nil || !live || len(s.Flaws) == others {
		return err
	}
	flaw := s.Flaws[others]
	if flaw.Version = was; flaw.Sum == nil || len(s.Flaws) > others+1 {
		flaw.Length = 0 // mending one part would make a new version, in which the others pass for whole
	}
	is, err := versionOf(f, live)
	if s.Flaws = s.Flaws[:others]; is == was {
		s.Flaws = append(s.Flaws, flaw)
	}
	return err
}

// chunk adds a part if it has another checksum than it had, or else those of its blocks that cannot be read.
func (s *Scan) chunk(f *os.File, version string, part Flaw, block int64) error {
	data, err := readAt(f, s.buf, part.Offset)
	if err != nil && !damage.Is(err) {
		return err
	}
	if s.After != nil {
		hash := sha256.Sum256(fmt.Append(nil, version, " ", part.Offset))
		key, sum := binary.BigEndian.Uint64(hash[:]), crc32.ChecksumIEEE(data)
		if had, known := s.Before[key]; known && (err != nil || had != sum) {
			s.After[key], part.Sum = had, &had
			s.add(part)
			return nil
		} else if err == nil {
			s.After[key] = sum
		}
	}
	if err == nil {
		return nil
	}
	block = min(block, chunk)
	for at, end := part.Offset, part.Offset+part.Length; at < end; at += block {
		if _, err := readAt(f, s.buf[:block], at); err != nil {
			s.add(Flaw{Path: part.Path, Offset: at, Length: min(block, end-at)})
		}
	}
	return nil
}

func (s *Scan) add(f Flaw) {
	if n := len(s.Flaws) - 1; n >= 0 && f.Offset%chunk != 0 {
		if last := &s.Flaws[n]; last.Path == f.Path && last.Offset+last.Length == f.Offset {
			last.Length += f.Length
			return
		}
	}
	if len(s.Flaws) < maxFlaws {
		s.Flaws = append(s.Flaws, f)
	}
}

// versionOf is the same for as long as a file has to have the same content; "": it has just changed, and could again
// within one tick of the clock. The ctime of a file in a snapshot says nothing: each hard link changes it.
func versionOf(f *os.File, live bool) (string, error) {
	var s unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &s)
	if !live {
		s.Ctime = s.Btime
	} else if time.Since(time.Unix(s.Ctime.Sec, 0)).Abs() < 2*time.Second {
		return "", err
	}
	return fmt.Sprint(s.Ino, s.Size, s.Mtime.Sec, s.Mtime.Nsec, s.Ctime.Sec, s.Ctime.Nsec), err
}

// direct opens a file for direct I/O, where its file system has that. Go aligns a buffer of a whole chunk to pages.
func direct(fd int, do func(*os.File) error) error {
	return beneath.Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(f *os.File) error {
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_NOATIME|unix.O_DIRECT)
		if err != nil && !errors.Is(err, unix.EINVAL) {
			return err
		}
		return do(f)
	})
}

// readAt reads until buf is full or the file ends. Direct I/O may refuse to go on at an end that is not aligned.
func readAt(f *os.File, buf []byte, offset int64) ([]byte, error) {
	n, err := f.ReadAt(buf, offset)
	if errors.Is(err, io.EOF) || n > 0 && errors.Is(err, unix.EINVAL) {
		err = nil
	}
	return buf[:n], err
}

// ReadSums reads what [Sums.Write] has written. A file that is missing has none.
func ReadSums(path string) (sums Sums, err error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&sums)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w. Delete it: the checksums are then computed again", path, err)
	}
	return sums, nil
}

// Write replaces a file.
func (s Sums) Write(path string) error {
	var data bytes.Buffer
	if err := gob.NewEncoder(&data).Encode(s); err != nil {
		return err
	}
	return durable.Replace(path, data.Bytes())
}
