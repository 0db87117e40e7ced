package transfer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/internal/decompress"
)

// Open opens an archive of this machine or in a bucket, for [Decompress]. size is 0 if it is not known.
func Open(ctx context.Context, from string) (file io.ReadCloser, size int64, err error) {
	if blobstore.NamesDirectory(from) {
		return nil, 0, fmt.Errorf("%s is a directory: name an archive in it, or import its files with "+
			"`tar c -C DIRECTORY . | rookery volumes import - CLAIM`", from)
	}
	return blobstore.OpenFile(ctx, from)
}

// Decompress returns the tar archive in a file, which is plain or compressed with zstd, gzip, xz or bzip2.
func Decompress(file io.Reader) (io.Reader, error) {
	in := bufio.NewReaderSize(file, 1<<20)
	head, err := in.Peek(512)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch text := string(head); {
	case len(text) > 262 && text[257:262] == "ustar":
		return archiveFile{in}, nil
	case strings.HasPrefix(text, "age-encryption.org/"):
		return nil, errors.New("it is encrypted: of a backup, `rookery backup restore FILE --claim NAMESPACE/CLAIM` " +
			"brings a claim back; decrypt other files first, as in `age -d FILE | rookery volumes import - CLAIM`")
	}
	if plain, compressed, err := decompress.Reader(in); err != nil {
		return nil, err
	} else if compressed {
		return archiveFile{plain}, nil
	}
	return nil, errors.New("it is not an archive of a volume: it has to be a tar file, plain or compressed with zstd, " +
		"gzip, xz or bzip2; decompress others first, as in `lz4cat FILE | rookery volumes import - CLAIM`")
}

// archiveFile says in words that a compressed file ends too early.
type archiveFile struct{ plain io.Reader }

func (a archiveFile) Read(p []byte) (int, error) {
	n, err := a.plain.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the archive is cut off: copy or export it again")
	}
	return n, err
}

func compress(to io.Writer, from io.Reader) error {
	w, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true))
	if err != nil {
		return err
	}
	if _, err := io.Copy(w, from); err != nil {
		return errors.Join(err, w.Close())
	}
	return w.Close()
}
