package backup

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// Intact reads a file to its end, and fails if the checksums of its encryption or compression do not match. It does not
// look at the parts, so the format may be a later one. A file that key does not open passes, and is left unread.
func Intact(r io.Reader, key *Key) error {
	in := bufio.NewReader(r)
	if head, _ := in.Peek(len(ageMagic)); string(head) == ageMagic {
		if key == nil {
			return nil
		}
		opened, _, locked := key.open(in)
		if locked != nil {
			return nil
		}
		in = bufio.NewReader(opened)
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer z.Close()
	n, err := io.Copy(io.Discard, z)
	if err == nil && n == 0 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// DamageMarker is the name of the file that the schedule puts beside a damaged backup, for whoever lists them without
// the cluster. It neither begins nor ends as that of a backup.
func DamageMarker(name string) string {
	stem, _, _ := strings.Cut(name, Suffix)
	return "damaged-" + stem
}
