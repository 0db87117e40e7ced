package backup

import (
	"archive/tar"
	"bytes"
	"io"
)

// Recognize tells whether a tar archive is a decompressed backup, by the names of its first two files. whole reads the
// archive from its start, with any error that has been met.
func Recognize(archive io.Reader) (is bool, whole io.Reader) {
	head := &replay{from: archive}
	t := tar.NewReader(io.LimitReader(head, maxPart))
	next := func(name string) bool {
		h, err := t.Next()
		return err == nil && h.Name == name
	}
	is = next(infoPart) && next(identityPart)
	head.again = true
	return is, head
}

// replay keeps what is read until again is set, and then gives that once more.
type replay struct {
	from  io.Reader
	kept  bytes.Buffer
	err   error
	again bool
}

func (r *replay) Read(p []byte) (n int, err error) {
	if r.again && r.kept.Len() > 0 {
		return r.kept.Read(p)
	}
	if r.err == nil {
		n, r.err = r.from.Read(p)
	}
	if !r.again {
		r.kept.Write(p[:n])
	}
	return n, r.err
}
