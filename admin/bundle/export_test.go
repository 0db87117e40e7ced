package bundle

import (
	"io"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// Unpack writes the parts of a bundle into a directory. It fails unless the bundle is whole.
func Unpack(from io.Reader, dir string) (Info, error) {
	r, err := Open(from)
	if err != nil {
		return Info{}, err
	}
	defer r.Close()
	return r.Info, r.Unpack(dir)
}

// Write writes an unsigned bundle of these parts. It sets what of info follows from them.
func Write(to io.Writer, info Info, parts []Part) error {
	return writeSigned(to, info, parts, nil, nil)
}

func unpackFile(path, dir string, meter machines.Meter) (info Info, err error) {
	err = ReadFile(path, meter, func(r *Reader) error {
		info = r.Info
		return r.Unpack(dir)
	})
	return info, err
}
