package journal

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Heads are snapshots of volumes, by name.
type Heads map[string]lifecycle.Position

// segment is a file with a header and the changes from one mark to the next. Each is a frame followed by its checksum.
// Files are used again, since overwriting needs no commit of the file system. The checksums begin with a salt in the
// file's name, so nothing of its earlier use counts.
type segment struct {
	dir    string
	number uint64 // rises with each segment of a volume
	salt   uint32
	header
	changed bool         // it has a change
	cost    atomic.Int64 // the sum of [ReplayCost], of the changes that this process has received
}

// header is the first frame of a segment.
type header struct {
	Heads Heads `json:"heads"`
	// Previous is the number of the session's segment before, and Length how many of its bytes count; 0: there is none.
	Previous uint64 `json:"previous,omitempty"`
	Length   int64  `json:"length,omitempty"`
}

const segmentName = "%016x-%08x"

func (s *segment) path() string {
	return filepath.Join(s.dir, fmt.Sprintf(segmentName, s.number, s.salt))
}

func (s *segment) checksum(f Frame) uint32 {
	return crc32.Update(s.salt, crc32.MakeTable(crc32.Castagnoli), f)
}

// read calls each with the frames until it returns false or one is not whole, and returns how many bytes these take.
func (s *segment) read(each func(Frame) (more bool, err error)) (length int64, err error) {
	file, err := os.Open(s.path())
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in, sum := NewReader(file), make([]byte, crc32.Size)
	for more := true; more && err == nil; {
		var f Frame
		if f, err = in.Next(); err == nil {
			_, err = io.ReadFull(in.in, sum)
		}
		if _, large := errors.AsType[SizeError](err); large || err == io.EOF || err == io.ErrUnexpectedEOF {
			return length, nil
		} else if err != nil || binary.LittleEndian.Uint32(sum) != s.checksum(f) {
			break
		}
		length += int64(len(f) + len(sum))
		more, err = each(f)
	}
	return length, err
}

// readSegment reads the beginning of a file; nil: it is no segment, or its header has not reached the disk.
func readSegment(dir, name string) (*segment, error) {
	s := &segment{dir: dir}
	if _, err := fmt.Sscanf(name, segmentName, &s.number, &s.salt); err != nil || filepath.Base(s.path()) != name {
		return nil, nil
	}
	_, err := s.read(func(f Frame) (bool, error) {
		if s.changed = s.Heads != nil; s.changed {
			return false, nil
		}
		return true, json.Unmarshal(f.Payload(), &s.header)
	})
	if err != nil || s.Heads == nil {
		return nil, err
	}
	return s, nil
}

// ahead tells whether the segment follows a snapshot that has yet to arrive.
func (s *segment) ahead(heads Heads) bool {
	for name, mark := range s.Heads {
		if head, has := heads[name]; has && head.Compare(mark) < 0 {
			return true
		}
	}
	return false
}

// following are the segments with the changes of a volume since its head, in their order. Of several that begin with
// that head the last one counts: the volume was the same at each. A head that was found without its ledger has no epoch.
func following(all []*segment, heads Heads, name string) (chain []*segment) {
	head, has := heads[name]
	for _, s := range all {
		switch mark, marked := s.Heads[name]; {
		case !has || !marked: // numbers are unique only within a volume, since its pool may have been away
		case (mark == head || head == lifecycle.Position{Snapshot: mark.Snapshot}) && !s.ahead(heads):
			chain = []*segment{s}
		case slices.ContainsFunc(chain, func(c *segment) bool { return c.number == s.Previous }):
			chain = append(chain, s)
		}
	}
	return chain
}

// writer appends to a segment.
type writer struct {
	*segment
	file           *os.File
	out            *bufio.Writer
	length, synced int64
}

func (w *writer) append(f Frame) error {
	w.length += int64(len(f) + crc32.Size)
	_, _ = w.out.Write(f) // the error stays
	_, err := w.out.Write(binary.LittleEndian.AppendUint32(w.out.AvailableBuffer(), w.checksum(f)))
	return err
}

// sync puts what was appended on the disk, and the first time the file's name too.
func (w *writer) sync() error {
	if w.synced == w.length {
		return nil
	}
	err := w.out.Flush()
	if err == nil {
		err = unix.Fdatasync(int(w.file.Fd()))
	}
	if err == nil && w.synced == 0 {
		err = durable.SyncDir(filepath.Dir(w.file.Name()))
	}
	if err == nil {
		w.synced = w.length
	}
	return err
}
