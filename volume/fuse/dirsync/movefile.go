package dirsync

import (
	"cmp"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// addData copies as much of a regular file's end as the batch has room for.
func (b *batch) addData(from, to *entry) error {
	source, err := from.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer source.Close()
	ranges, left, err := b.takeEnd(source, int64(from.Size))
	if err != nil {
		return err
	}
	if err := b.fill(from, to, source, ranges); err != nil {
		return err
	}
	if left > 0 {
		b.copied = append(b.copied, rest{from.path, left})
		return errBatchFull
	} else if from.Nlink > 1 {
		b.whole[from.inode()] = true
	}
	return nil
}

// span is a range of a file that is no hole.
type span struct{ offset, length int64 }

// takeEnd takes the room for the last data of a file, and returns how many bytes are before that.
func (b *batch) takeEnd(f *os.File, size int64) (ranges []span, left int64, _ error) {
	err := beneath.Data(f, size, func(offset, length int64) error {
		ranges = append(ranges, span{offset, length})
		return nil
	})
	for i, r := range slices.Backward(ranges) {
		if r.length > b.room {
			end := r.offset + r.length
			left = max((end-max(b.room, block))/block*block, r.offset)
			ranges[i], b.room = span{left, end - left}, 0
			return ranges[i:], left, err
		}
		b.room -= r.length
	}
	return ranges, 0, err
}

// fill writes ranges of source, which is from, to the outline's file, and gives that its size and time.
func (b *batch) fill(from, to *entry, source *os.File, ranges []span) error {
	if kept, err := isKept(from, to); kept || err != nil {
		return err
	}
	modified, err := mountwire.OriginalTime(beneath.Self(from.fd), moment(from.Mtime))
	if err != nil {
		return err
	}
	f, err := to.open(unix.O_WRONLY)
	if err != nil {
		return err
	}
	if to.Size < from.Size {
		err = f.Truncate(int64(from.Size))
	}
	for _, r := range ranges {
		if err == nil {
			err = b.write(source, f, r)
		}
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	return os.NewSyscallError("set the times", beneath.SetTimes(to.fd, moment(from.Atime), modified))
}

// isKept tells a program with capabilities that the outline has left whole. A write would drop them.
func isKept(from, to *entry) (bool, error) {
	if to.Size != from.Size {
		return false, nil
	}
	xattrs, err := to.xattrs()
	if _, capable := xattrs[capabilities]; err != nil || !capable {
		return false, err
	}
	return new(comparer).equal(from, to)
}

// write leaves out only blocks of zeros. It does not trust what the target seems to have: a sync may have failed.
func (b *batch) write(source, target *os.File, r span) (err error) {
	for offset, end := r.offset, r.offset+r.length; offset < end && err == nil; offset += chunk {
		n := min(chunk, end-offset)
		if _, err = source.ReadAt(b.data[:n], offset); err != nil {
			return err
		}
		err = runs(b.data[:n], b.zeros[:n], offset, func(data []byte, offset int64) error {
			_, err := target.WriteAt(data, offset)
			return err
		})
	}
	return err
}

// shorten truncates a regular file whose room would not be freed by deleting this name.
func (e *entry) shorten(size int64) error {
	if e.kind() != unix.S_IFREG || size >= int64(e.Size) || size == 0 && e.Nlink == 1 {
		return nil
	}
	if err := mountwire.NoteTime(beneath.Self(e.fd), moment(e.Mtime)); err != nil {
		return err
	}
	return os.NewSyscallError("truncate", unix.Truncate(beneath.Self(e.fd), size))
}
