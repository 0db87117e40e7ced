package bundle

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// writeSigned writes a bundle, and signs it if key is not nil. meter may be nil.
func writeSigned(to io.Writer, info Info, parts []Part, key *PrivateKey, meter machines.Meter) error {
	info.Format, info.Parts = plainFormat, parts
	if info.Name != "" {
		info.Format = namedFormat
	}
	var total int64
	for i := range parts {
		if err := parts[i].measure(info.Format); err != nil {
			return err
		}
		total += parts[i].Size
	}
	header, err := headerOf(info, key)
	if err != nil {
		return err
	}
	count, done := meter.Start("compressing", total)
	defer done()
	z, err := zstd.NewWriter(to, zstd.WithEncoderCRC(true))
	if err != nil {
		return err
	}
	t := tar.NewWriter(z)
	if err := addBytes(t, infoPart, header.Info, info.Made); err != nil {
		return err
	}
	if key != nil {
		if err := addBytes(t, signaturePart, header.Signature, info.Made); err != nil {
			return err
		}
	}
	for _, part := range parts {
		if err := add(t, part, info.Made, count); err != nil {
			return fmt.Errorf("pack %s: %w", part.Path, err)
		}
	}
	return errors.Join(t.Close(), z.Close())
}

func headerOf(info Info, key *PrivateKey) (h Header, err error) {
	if key != nil {
		info.Key = key.Public().String()
	}
	if err := info.validate(); err != nil {
		return h, fmt.Errorf("the bundle could not be read again: %w", err)
	}
	if h.Info, err = json.MarshalIndent(info, "", "  "); err != nil {
		return h, err
	}
	if len(h.Info) > maxInfo {
		return h, fmt.Errorf("%d images are too many for one bundle: divide them among bundles of several names",
			len(info.Images))
	}
	if key != nil {
		h.Signature, err = key.sign(h.Info, fmt.Sprintf("rookery bundle %s %d", info.Name, info.Serial))
	}
	return h, err
}

// measure sets the size, and the digest if the format has them and it is not known yet.
func (p *Part) measure(format int) error {
	f, err := os.Open(p.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if format == plainFormat || p.Digest != "" {
		p.Size, err = f.Seek(0, io.SeekEnd)
		return err
	}
	sum := sha256.New()
	p.Size, err = io.Copy(sum, f)
	p.Digest = digestOf(sum)
	return err
}

func digestOf(sum hash.Hash) string { return fmt.Sprintf("sha256:%x", sum.Sum(nil)) }

func addBytes(t *tar.Writer, name string, data []byte, made time.Time) error {
	if err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data)), ModTime: made}); err != nil {
		return err
	}
	_, err := t.Write(data)
	return err
}

func add(t *tar.Writer, part Part, made time.Time, count io.Writer) error {
	f, err := os.Open(part.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	mode := int64(0o644)
	if part.Name == Program || strings.HasPrefix(part.Name, programs+"/") {
		mode = 0o755
	}
	if err := t.WriteHeader(&tar.Header{Name: part.Name, Mode: mode, Size: part.Size, ModTime: made}); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err = io.Copy(io.MultiWriter(t, sum, count), f); err == nil && part.Digest != "" && part.Digest != digestOf(sum) {
		return errors.New("it has changed meanwhile: run the command again")
	}
	return err
}
