package fileops

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// entry is a file in the answer to Index, which is a gob stream in the order of [comparePaths]. The last entry is the
// zero value, so that a stream that was cut off does not pass for a smaller tree.
type entry struct {
	Path           string
	Mode, UID, GID uint32
	Size           int64
	Sec, Nsec      int64 // of the last modification
}

func (e entry) isEnd() bool { return e.Mode == 0 }

func (e entry) isDir() bool { return e.Mode&unix.S_IFMT == unix.S_IFDIR }

// contains tells whether another entry is below a directory.
func (e entry) contains(other entry) bool {
	rest, has := strings.CutPrefix(other.Path, e.Path)
	return has && strings.HasPrefix(rest, "/")
}

// WriteIndex carries out Index. It reads no content, and leaves out what [Summarize] does.
func WriteIndex(ctx context.Context, w io.Writer, dir, path string) error {
	d, err := beneath.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	buffer := bufio.NewWriterSize(w, 32<<10)
	out := gob.NewEncoder(buffer)
	top, err := d.Stat(path)
	if top != nil && err == nil {
		err = d.Walk(path, func(name string, _ int, s *unix.Stat_t) error {
			if name == "" || s.Mode&unix.S_IFMT == unix.S_IFSOCK {
				return nil
			} else if name == stageName {
				return beneath.ErrSkip
			}
			sec, nsec := s.Mtim.Unix()
			return cmp.Or(ctx.Err(), out.Encode(entry{name, s.Mode, s.Uid, s.Gid, s.Size, sec, nsec}))
		})
	}
	if err != nil {
		return err
	}
	return cmp.Or(out.Encode(entry{}), buffer.Flush())
}

// comparePaths is the order of a walk: by name, with each directory's content right after it. The end comes last.
func comparePaths(a, b entry) int {
	if a.isEnd() || b.isEnd() {
		return cmp.Compare(b.Mode, a.Mode)
	}
	return strings.Compare(strings.ReplaceAll(a.Path, "/", "\x00"), strings.ReplaceAll(b.Path, "/", "\x00"))
}

// cursor reads an index. After an error it is at the end.
type cursor struct {
	in  *gob.Decoder
	at  entry
	err error
}

func newCursor(index io.Reader) *cursor {
	c := &cursor{in: gob.NewDecoder(index)}
	c.advance()
	return c
}

func (c *cursor) advance() {
	c.at = entry{}
	err := c.in.Decode(&c.at)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		c.at, c.err = entry{}, fmt.Errorf("the list of files broke off: %w", err)
	}
}

// take passes the present entry and all that is below it, and returns their total.
func (c *cursor) take() *Side {
	top := c.at
	total := &Side{Kind: kindOf(top.Mode)}
	for more := true; more; more = top.contains(c.at) {
		total.add(c.at)
		c.advance()
	}
	return total
}
