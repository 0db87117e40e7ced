package main

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

const makeImageArchive = "`podman save -o FILE IMAGE` makes one"

// looksLikeArchive refuses a file that is neither a tar file nor compressed, so
// that a mistake is told in our words and not in those of four formats that were tried.
func looksLikeArchive(name string, in *bufio.Reader) error {
	head, err := in.Peek(262)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for _, magic := range []string{"\x1f\x8b", "\x28\xb5\x2f\xfd", "BZh", "\xfd7zXZ"} {
		if strings.HasPrefix(string(head), magic) {
			return nil
		}
	}
	if len(head) == 262 && string(head[257:]) == "ustar" {
		return nil
	}
	return fmt.Errorf("%s is not an image archive; %s", name, makeImageArchive)
}

// archiveFault says what is wrong with an archive that a peer has refused; nil: nothing that can be seen from here.
// Podman would say why each of four formats does not fit.
func archiveFault(file io.Reader) error {
	plain, err := transfer.Decompress(file)
	if err != nil {
		return nil // Podman knows more compressions
	}
	for files, isImage := tar.NewReader(plain), false; ; {
		switch head, err := files.Next(); {
		case err == nil:
			name := path.Clean(head.Name)
			isImage = isImage || name == "manifest.json" || name == "index.json"
		case errors.Is(err, io.ErrUnexpectedEOF):
			return errors.New("the archive is cut off: copy or save it again")
		case !errors.Is(err, io.EOF):
			return fmt.Errorf("read the archive: %w", err)
		case isImage:
			return nil
		default:
			return errors.New("this is not an image archive, or not all of one: it has no manifest.json or index.json; " +
				makeImageArchive)
		}
	}
}
