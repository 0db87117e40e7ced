package btrfs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// piece is how large extents are after a split. Holes that are smaller waste under a hundredth of a chunk.
const piece = 2 << 20

// split cuts the extents that withdrawn files have in a chunk into pieces. A relocation splits none, so a pool of large
// files may have a quarter of each chunk free, and no place for one of them. Other files share theirs with snapshots.
func (s *Store) split(ctx context.Context, top *os.File, chunk uint64) error {
	names, unread := s.Withdrawn()
	lengths, err := chunkLengths(top)
	if err := cmp.Or(unread, err); err != nil || len(names) == 0 {
		return err
	}
	scratch, err := os.OpenFile(s.top, unix.O_TMPFILE|os.O_RDWR, 0o600)
	if err == nil {
		defer scratch.Close()
		sp := splitter{scratch, beneath.Range{Begin: int64(chunk), End: int64(chunk + lengths[chunk])}}
		for _, name := range names {
			err = cmp.Or(err, sp.tree(ctx, s.WithdrawnFiles(name)))
		}
	}
	if err != nil && !errors.Is(err, unix.ENOSPC) { // without room, the next deletions are awaited
		return err
	}
	return ioctl(top, ioSync, new(int)) // which frees the old extents
}

// splitter writes each piece anew, and has the kernel put that in the place of the file's. The kernel compares the two
// first, and leaves the file's times alone, so neither a mistake nor a power cut can change it.
type splitter struct {
	scratch *os.File
	chunk   beneath.Range
}

func (s splitter) tree(ctx context.Context, path string) error {
	dir, err := beneath.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.WalkPast("", func(_ string, fd int, stat *unix.Stat_t) error {
		if stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Size <= piece {
			return ctx.Err()
		}
		return beneath.Regular(fd, os.O_RDONLY|unix.O_NOATIME, func(f *os.File) error { return s.file(ctx, f, stat.Size) })
	}, func(_ string, err error) error {
		if errors.Is(err, unix.ENOSPC) {
			return err
		}
		return ctx.Err() // a file that is damaged, immutable or without checksums stays as it is
	})
}

func (s splitter) file(ctx context.Context, f *os.File, size int64) error {
	for _, r := range beneath.Placed(f, s.chunk) {
		for at, end := r.Begin, min(r.End, size); at < end && r.End-r.Begin > piece; at += piece {
			if err := cmp.Or(ctx.Err(), s.replace(f, at, min(piece, end-at))); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s splitter) replace(f *os.File, offset, length int64) error {
	if err := s.scratch.Truncate(0); err != nil {
		return err
	}
	if _, err := io.CopyN(io.NewOffsetWriter(s.scratch, 0), io.NewSectionReader(f, offset, length), length); err != nil {
		return err
	}
	request := unix.FileDedupeRange{
		Src_length: uint64(length), Info: []unix.FileDedupeRangeInfo{{Dest_fd: int64(f.Fd()), Dest_offset: uint64(offset)}},
	}
	if err := unix.IoctlFileDedupeRange(int(s.scratch.Fd()), &request); err != nil {
		return err
	}
	if status := request.Info[0].Status; status < 0 {
		return unix.Errno(-status)
	}
	return nil
}
