package fetch

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
)

// Untar unpacks a tar archive, which may be compressed with gzip, into a directory that is empty or missing. After an
// error the directory is empty. An archive is refused if it is cut off, has more than 512 MiB or 100,000 entries, or has
// a name or link that leads outside. Of owners, times and modes only the executable bit is kept.
func Untar(r io.Reader, into string) error {
	if entries, _ := os.ReadDir(into); len(entries) > 0 { // fill reports a directory that cannot be read
		return fmt.Errorf("%s is not empty", into)
	}
	return fill(into, "", func(t *tree) error { return t.untar(r) })
}

func (t *tree) untar(r io.Reader) error {
	plain, err := decompress(r)
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	for archive := tar.NewReader(unended{plain}); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = t.unpack(header, archive)
		}
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("the archive is cut off: %w", err)
		} else if err != nil {
			return fmt.Errorf("unpack the archive: %w", err)
		}
	}
	if _, err := io.Copy(io.Discard, io.LimitReader(plain, maxBytes)); err != nil { // gzip's checksum comes last
		return fmt.Errorf("read the end of the archive: %w", err)
	}
	return nil
}

func decompress(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	magic, err := buffered.Peek(2)
	if err != nil {
		return nil, err
	}
	if bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}

// unended makes it an error to read beyond the end. Package tar takes an archive that stops between two entries for whole.
type unended struct{ io.Reader }

func (u unended) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if err == io.EOF {
		if n > 0 {
			return n, nil
		}
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func (t *tree) unpack(header *tar.Header, content io.Reader) error {
	executable := header.Mode&0o100 != 0
	switch header.Typeflag {
	case tar.TypeXGlobalHeader: // `git archive` notes the commit there
		_, err := t.admit(".")
		return err
	case tar.TypeDir:
		return t.dir(header.Name)
	case tar.TypeReg, tar.TypeGNUSparse:
		return t.file(header.Name, executable, content)
	case tar.TypeSymlink:
		return t.link(header.Name, header.Linkname)
	case tar.TypeLink:
		original, err := t.root.Open(header.Linkname)
		if err != nil {
			return fmt.Errorf("%q is a hard link to no file of the archive: %w", header.Name, err)
		}
		defer original.Close()
		return t.file(header.Name, executable, original)
	}
	return t.omit(header.Name, "a device, socket or pipe: remove it")
}
