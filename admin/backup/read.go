package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxPart bounds the parts but the state and the files of volumes. The list of 10,000 volumes has half of it.
	maxPart = 4 << 20
	// maxKeys bounds the file of keys, which has a few; YAML takes a hundred times its size in memory.
	maxKeys = 256 << 10
	// maxValues bounds the values in the info, and maxVolumes its volumes: more do not fit into maxPart as they are
	// written, and each takes memory however short it is.
	maxValues, maxVolumes = maxPart / 16, maxPart / 80
	// maxWindow is what zstd's own program takes without being asked for more. Backups are written with 8 MiB.
	maxWindow = 128 << 20
)

// ErrKey is that a backup is encrypted and no key was given.
var ErrKey = errors.New("the backup is encrypted: give the key with --key-file")

// ErrDamaged is that a backup is damaged or cut off behind its state. [Salvage] may read the rest of it.
var ErrDamaged = errors.New("the backup is damaged")

// Read reads the whole file, and fails unless it is whole.
func Read(r io.Reader, key *Key) (*Backup, error) { return withState(Scan, r, key, nil) }

func withState(scan func(io.Reader, *Key, Visitor) (*Backup, error), r io.Reader, key *Key,
	each func(Volume, io.Reader) error) (*Backup, error) {
	var state []byte
	b, err := scan(r, key, Visitor{Volume: each, State: func(r io.Reader) (err error) {
		state, err = io.ReadAll(r)
		return err
	}})
	if err != nil {
		return nil, err
	}
	b.State = state
	return b, nil
}

// Visitor gets the large parts of a backup while it is read. A function may be nil, and may leave its part unread.
type Visitor struct {
	// Info is called before State. Its volumes are those that were to be saved: what they lack is known only at the end.
	Info func(Info)
	// State gets what [Backup.State] would have. Its error means that the backup is damaged.
	State func(io.Reader) error
	// Volume is called as by [ReadVolumes].
	Volume func(v Volume, files io.Reader) error
	// Blob gets each one of the images. Whether it is whole is known from [Image.Lacks] at the end, or by its digest.
	Blob func(blob Blob, content io.Reader) error
}

// Scan reads the whole file in bounded memory, and fails unless it is whole. The result has no State.
func Scan(r io.Reader, key *Key, visit Visitor) (*Backup, error) { return scan(r, key, visit, false) }

func scan(r io.Reader, key *Key, visit Visitor, salvage bool) (*Backup, error) {
	b, in := &Backup{}, bufio.NewReader(r)
	if head, err := in.Peek(len(ageMagic)); err == nil && string(head) == ageMagic {
		if key == nil {
			return nil, ErrKey
		}
		opened, with, err := key.open(in)
		if err != nil {
			return nil, err
		}
		in, b.OpenedWith = bufio.NewReader(opened), with
	}
	if head, err := in.Peek(4); err != nil || !bytes.Equal(head, []byte("\x28\xb5\x2f\xfd")) {
		return nil, errors.Join(errors.New("this is not a backup of a cluster"), noEOF(err))
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow),
		zstd.IgnoreChecksum(salvage))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	t, head := tar.NewReader(z), sum()
	for _, part := range []string{infoPart, identityPart, statePart, keysPart} {
		h, err := t.Next()
		if part == keysPart && errors.Is(err, io.EOF) {
			break
		}
		if err != nil || h.Name != part {
			return nil, errors.Join(fmt.Errorf("this is not a backup of a cluster, or a part of one: %s is missing",
				part), noEOF(err))
		}
		if part == identityPart {
			head.Reset() // the info has the sum, and is not in it
		}
		if err := b.readPart(io.TeeReader(t, head), h, visit); err != nil {
			return nil, fmt.Errorf("the backup is damaged: read %s: %w", part, err)
		}
		if b.Format > resticFormat {
			return nil, fmt.Errorf("the backup was made by a newer program (%s): use that one", b.Version)
		}
	}
	if salvage {
		if err := b.salvageRest(t, head, visit); err != nil {
			return nil, err
		}
		return b, nil
	}
	if err := b.readVolumes(t, visit.Volume); err != nil {
		return nil, err
	}
	if err := b.readImages(t, visit.Blob); err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.Discard, z); err != nil { // the checksum is at the end
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return b, nil
}

func (b *Backup) readPart(t io.Reader, h *tar.Header, visit Visitor) (err error) {
	switch {
	case sparse(h):
		return errors.New("it has holes, which would fill the memory")
	case h.Name == statePart:
		if visit.Info != nil {
			visit.Info(b.Info)
		}
		if b.StateBytes = h.Size; visit.State != nil {
			err = visit.State(t)
		}
		if err == nil {
			_, err = io.Copy(io.Discard, t)
		}
		return err
	case h.Name == keysPart && h.Size > maxKeys:
		return fmt.Errorf("it has %d KiB, and the limit is %d", h.Size>>10, maxKeys>>10)
	case h.Size > maxPart:
		return fmt.Errorf("it has %d MiB, and the limit is %d", h.Size>>20, maxPart>>20)
	}
	data, err := io.ReadAll(t)
	switch {
	case err != nil:
		return err
	case h.Name == infoPart:
		return b.Info.decode(data)
	case h.Name == identityPart:
		b.Identity = data
	default:
		b.Keys = data
	}
	return nil
}

func (i *Info) decode(data []byte) error {
	if bytes.Count(data, []byte(",")) > maxValues {
		return errors.New("it has more values than any backup")
	}
	if err := json.Unmarshal(data, i); err != nil {
		return err
	}
	if len(i.Volumes) > maxVolumes || i.Images != nil && len(i.Images.List) > maxVolumes {
		return errors.New("it has more volumes or images than any backup")
	}
	return nil
}

// sparse tells whether a part says to have more bytes than there are in the file.
func sparse(h *tar.Header) bool {
	for record := range h.PAXRecords {
		if strings.HasPrefix(record, "GNU.sparse.") {
			return true
		}
	}
	return h.Typeflag == tar.TypeGNUSparse
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
