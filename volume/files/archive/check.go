package archive

import (
	"archive/tar"
	"context"
	"io"
)

// Contents says how much is in an archive.
type Contents struct {
	Files int64 // entries that are no directories
	// Bytes is the data of the files without holes and blocks of zeros. Data that several files have counts each time.
	Bytes int64
}

// Check reads an archive as [Read] does, and writes nothing. It fails for one that is cut off, or that has an entry
// which Read refuses whatever else is in the directory.
func Check(ctx context.Context, r io.Reader) (c Contents, err error) {
	err = eachEntry(ctx, r, func(h *tar.Header, e *entries) error {
		switch h.Typeflag {
		case tar.TypeDir:
			return nil
		case tar.TypeReg, tar.TypeLink, tar.TypeSymlink, tar.TypeFifo, tar.TypeChar, tar.TypeBlock:
			c.Files++
		default:
			return unknownKind(h)
		}
		return e.data(ctx, func(_ int64, chunk []byte) error {
			for i := 0; i*blockSize < len(chunk); i++ {
				if block := span(chunk, i, i+1); !zeros(block) {
					c.Bytes += int64(len(block))
				}
			}
			return nil
		})
	})
	return c, err
}
