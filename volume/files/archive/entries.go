package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

const (
	// chunkSize is how much of a file is in memory at a time.
	chunkSize = 1 << 20
	// maxHeader bounds the headers of one entry: archive/tar takes 1 MiB each of records, name, link and sparse map.
	maxHeader = 5 << 20
)

var errCutOff = errors.New("the archive is cut off")

// entries reads an archive. archive/tar parses the headers; the data is read here, so that a hole takes no time.
type entries struct {
	in       *bufio.Reader
	position int64
	extents  []extent // of the current entry, not read yet
	raw      bytes.Buffer
	chunk    []byte
	deepest  int // the most levels of an entry so far
}

// eachEntry calls do for each entry, whose data do may read with [entries.data]. Its name is clean and relative.
func eachEntry(ctx context.Context, r io.Reader, do func(*tar.Header, *entries) error) error {
	e := &entries{in: bufio.NewReaderSize(r, 64<<10), chunk: make([]byte, chunkSize)}
	for ctx.Err() == nil {
		h, err := e.next()
		switch {
		case err == io.EOF: // not a failure below that wraps it
			return nil
		case err != nil:
			return fmt.Errorf("read archive: %w", err)
		case h.Typeflag == tar.TypeXGlobalHeader: // comments, such as the commit of `git archive`
			continue
		}
		if err = localize(h); err == nil {
			err = e.checkDepth(h.Name)
		}
		if err == nil {
			err = do(h, e)
		}
		if err == nil {
			err = e.data(ctx, func(int64, []byte) error { return nil })
		}
		if err != nil {
			return fmt.Errorf("unpack %s: %w", printable.Short(h.Name, 200), err)
		}
	}
	return fmt.Errorf("read archive: %w", context.Cause(ctx))
}

// next reads a header. A sparse file is a [tar.TypeReg] in it. The error is [io.EOF] at the archive's end marker.
func (e *entries) next() (*tar.Header, error) {
	if err := e.read(e.chunk[:padding(e.position)]); err != nil {
		return nil, err
	}
	e.raw.Reset()
	h, err := tar.NewReader(io.TeeReader(io.LimitReader(e.in, maxHeader), &e.raw)).Next()
	e.position += int64(e.raw.Len())
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF) && !endMarker(e.raw.Bytes()):
		return nil, errCutOff
	case err != nil:
		return nil, err
	case h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeGNUSparse:
		return h, nil
	}
	if e.extents, err = storedExtents(h, e.raw.Bytes()); err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	h.Typeflag = tar.TypeReg
	return h, nil
}

func endMarker(raw []byte) bool { return len(raw) >= tarBlock && zeros(raw[len(raw)-tarBlock:]) }

// data calls each with the rest of the current file but its holes, in chunks that are valid during the call.
func (e *entries) data(ctx context.Context, each func(offset int64, chunk []byte) error) error {
	for ; len(e.extents) > 0; e.extents = e.extents[1:] {
		for rest := &e.extents[0]; rest.length > 0; {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			chunk := e.chunk[:min(rest.length, chunkSize-rest.offset%chunkSize)]
			if err := e.read(chunk); err != nil {
				return err
			}
			if err := each(rest.offset, chunk); err != nil {
				return err
			}
			rest.offset, rest.length = rest.offset+int64(len(chunk)), rest.length-int64(len(chunk))
		}
	}
	return nil
}

func (e *entries) read(b []byte) error {
	n, err := io.ReadFull(e.in, b)
	e.position += int64(n)
	if err == io.EOF || err == io.ErrUnexpectedEOF { // not those that a reader below has explained
		return errCutOff
	}
	return err
}

func zeros(b []byte) bool { return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]) }
