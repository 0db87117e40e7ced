package bundle

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/klauspost/compress/zstd"
)

var errNoBundle = errors.New("this is not a bundle, or it was unpacked: take the file as `rookery bundle` has written it")

// maxSignature is in bytes; minisign's have about 300.
const maxSignature = 4 << 10

// Reader reads a bundle once, from its beginning to its end. What it has checked is thus what it writes, whatever
// happens to the file meanwhile.
type Reader struct {
	// Info is what the bundle says of itself. If it names a key, that key has signed it.
	Info   Info
	Header Header

	zstd *zstd.Decoder
	tar  *tar.Reader
}

// Open reads the list of a bundle and its signature, and nothing of its parts. The caller closes the Reader.
func Open(from io.Reader) (*Reader, error) {
	in := bufio.NewReader(from)
	if head, err := in.Peek(4); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	} else if string(head) != "\x28\xb5\x2f\xfd" {
		return nil, errNoBundle
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	r := &Reader{zstd: z, tar: tar.NewReader(z)}
	if err := r.readHeader(); err != nil {
		z.Close()
		return nil, err
	}
	return r, nil
}

// Close frees the decompressor.
func (r *Reader) Close() { r.zstd.Close() }

func (r *Reader) readHeader() error {
	head, err := r.tar.Next()
	if err != nil {
		return unreadable(err)
	}
	if head.Name != infoPart || head.Size > maxInfo {
		return errNoBundle
	}
	if r.Header.Info, err = io.ReadAll(r.tar); err != nil {
		return unreadable(err)
	}
	var signed struct{ Key string }
	if err := json.Unmarshal(r.Header.Info, &signed); err == nil && signed.Key != "" { // else Parse says what is wrong
		if head, err = r.tar.Next(); err != nil {
			return unreadable(err)
		}
		if head.Name != signaturePart || head.Size > maxSignature {
			return errors.New("the bundle was changed: its signature is missing")
		}
		if r.Header.Signature, err = io.ReadAll(r.tar); err != nil {
			return unreadable(err)
		}
	}
	r.Info, err = r.Header.Parse()
	return err
}

// unreadable words a failure to read the stream.
func unreadable(err error) error {
	var file *fs.PathError
	switch {
	case errors.As(err, &file): // the stick or the disk, and not the content
		return err
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return errors.New("the bundle is cut off: copy it again")
	}
	return fmt.Errorf("the bundle is damaged (%w): copy it again", err)
}

// Unpack writes the parts into a directory. It fails unless they are all there, and as the list says.
func (r *Reader) Unpack(dir string) error {
	if err := hasRoom(dir, r.Info.Parts); err != nil {
		return err
	}
	files, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer files.Close()
	return r.each(func(part Part, content io.Reader) error { return write(files, part.Name, content) })
}

// Check is [Reader.Unpack] without writing anything.
func (r *Reader) Check() error {
	return r.each(func(_ Part, content io.Reader) error {
		_, err := io.Copy(io.Discard, content)
		return err
	})
}

// each has use read every part to its end.
func (r *Reader) each(use func(Part, io.Reader) error) error {
	for _, part := range r.Info.Parts {
		head, err := r.tar.Next()
		if err != nil {
			return unreadable(err)
		}
		if head.Name != part.Name || head.Size != part.Size {
			return fmt.Errorf("the bundle is damaged or was changed: %q of %d bytes is where %q of %d should be",
				head.Name, head.Size, part.Name, part.Size)
		}
		sum := sha256.New()
		if err := use(part, io.TeeReader(r.tar, sum)); err != nil {
			return unreadable(err)
		}
		if part.Digest != "" && part.Digest != digestOf(sum) {
			return fmt.Errorf("the bundle is damaged or was changed: %q is not what its list says; copy it again", part.Name)
		}
	}
	if head, err := r.tar.Next(); err == nil { // `tar -x` would take it
		return fmt.Errorf("the bundle was changed: it has %q, which is not in its list", head.Name)
	} else if !errors.Is(err, io.EOF) {
		return unreadable(err)
	}
	if _, err := io.Copy(io.Discard, r.zstd); err != nil { // the checksum is at the end
		return unreadable(err)
	}
	return nil
}

// hasRoom keeps a bundle from filling the disk, whatever it unpacks to.
func hasRoom(dir string, parts []Part) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return fmt.Errorf("measure the disk of %s: %w", dir, err)
	}
	free := disk.Bfree * uint64(disk.Bsize)
	left := free
	for _, part := range parts {
		if uint64(part.Size) > left {
			return fmt.Errorf("the bundle unpacks to more than the %d MiB that are free in %s: "+
				"make room, or set data-dir to a larger disk", free>>20, dir)
		}
		left -= uint64(part.Size)
	}
	return nil
}

func write(files *os.Root, name string, from io.Reader) error {
	if dir := filepath.Dir(name); dir != "." {
		if err := files.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	f, err := files.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Close())
}
