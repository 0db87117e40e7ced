package dirsync

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Files are read in chunks, and compared in blocks.
const chunk, block = 1 << 20, 4 << 10

var errDiffers = errors.New("the contents differ")

// comparer finds the blocks in which two regular files differ.
type comparer struct {
	want, have [chunk]byte
	local      bool // the target is no volume
}

// patch writes only those blocks to f, which is to: holes stay holes, and snapshots go on sharing the rest.
func (c *comparer) patch(from, to *entry, f *os.File) error {
	size := int64(to.Size)
	if more := int64(min(from.Size, from.Blocks*512)) - size; c.local && more > 0 {
		if err := checkRoom(to, more); err != nil {
			return err
		}
	}
	err := c.compare(from, to, f, func(data []byte, offset int64) error {
		size = max(size, offset+int64(len(data)))
		_, err := f.WriteAt(data, offset)
		return err
	})
	if err != nil || size == int64(from.Size) {
		return err
	}
	return f.Truncate(int64(from.Size))
}

func (c *comparer) equal(from, to *entry) (bool, error) {
	if from.Size != to.Size {
		return false, nil
	}
	f, err := to.open(os.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if err = c.compare(from, to, f, func([]byte, int64) error { return errDiffers }); err == errDiffers {
		return false, nil
	}
	return err == nil, err
}

// compare calls differs with the data of from that f, which is to, lacks. Beyond its end a file counts as zeros.
func (c *comparer) compare(from, to *entry, f *os.File, differs func([]byte, int64) error) error {
	source, err := from.open(os.O_RDONLY)
	if err != nil {
		return err
	}
	defer source.Close()
	old := io.NewSectionReader(f, 0, int64(to.Size))
	part := func(offset, length int64) (err error) {
		for end := offset + length; offset < end && err == nil; offset += chunk {
			n := min(chunk, end-offset)
			if err = cmp.Or(read(source, c.want[:n], offset), read(old, c.have[:n], offset)); err == nil {
				err = runs(c.want[:n], c.have[:n], offset, differs)
			}
		}
		return err
	}
	if !from.sparse() {
		return part(0, int64(from.Size))
	}
	if err := beneath.Data(f, int64(min(from.Size, to.Size)), part); err != nil {
		return err
	}
	return beneath.Data(source, int64(from.Size), part)
}

func read(f io.ReaderAt, into []byte, offset int64) error {
	n, err := f.ReadAt(into, offset)
	if clear(into[n:]); err == io.EOF {
		return nil
	}
	return err
}

// runs calls differs for each run of unequal blocks.
func runs(want, have []byte, offset int64, differs func([]byte, int64) error) error {
	for begin, end := 0, 0; begin < len(want); begin = end + block {
		for end = begin; end < len(want); {
			next := min(end+block, len(want))
			if bytes.Equal(want[end:next], have[end:next]) {
				break
			}
			end = next
		}
		if end > begin {
			if err := differs(want[begin:end], offset+int64(begin)); err != nil {
				return err
			}
		}
	}
	return nil
}
