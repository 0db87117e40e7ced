package backup

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Images are those that the cluster uses and that no registry may have: they were loaded, built, or came in a bundle.
type Images struct {
	List []Image `json:"list,omitempty"`
	// Saved: the file has their blobs. Otherwise it only names them.
	Saved bool `json:"saved,omitempty"`
	// Missing are names below localhost/ that workloads have, and no peer that answered had.
	Missing []string `json:"missing,omitempty"`
	// Unasked are the peers that did not tell which they have.
	Unasked []string `json:"unasked,omitempty"`
}

// Image is one of [Images]. Peers may have several under one name.
type Image struct {
	// Config has the image's ID as its digest.
	Config       Blob      `json:"config"`
	Layers       []Blob    `json:"layers"` // the lowest first
	Names        []string  `json:"names,omitempty"`
	Digests      []string  `json:"digests,omitempty"` // its names by digest
	Architecture string    `json:"architecture,omitempty"`
	Created      time.Time `json:"created,omitzero"`
	// Built: `compose build` has made it, from a context that the cluster does not have.
	Built bool `json:"built,omitempty"`
	// Lacks is why it cannot be restored although it was to be saved; "": it can.
	Lacks string `json:"lacks,omitempty"`
}

// Blob is an image's configuration, or the tar file of a layer.
type Blob struct {
	Digest string `json:"digest"` // sha256:…
	Size   int64  `json:"size"`
}

// Blobs are its configuration and its layers.
func (i Image) Blobs() []Blob { return append([]Blob{i.Config}, i.Layers...) }

// String is what a person knows it by.
func (i Image) String() string {
	if len(i.Names) == 0 {
		return printable.Line(fmt.Sprintf("%.19s", i.Config.Digest))
	}
	return printable.Line(strings.Join(i.Names, ", "))
}

// SaveImages has the blobs of the images written with the backup, if the peer that made it has listed any.
func (b *Backup) SaveImages() {
	if b.Images != nil {
		b.Images.Saved = true
	}
}

// Restorable are the images that are whole in the file. The receiver may be nil.
func (all *Images) Restorable() []Image {
	return slices.DeleteFunc(slices.Clone(all.saved()), func(i Image) bool { return i.Lacks != "" })
}

// saved are the images whose blobs are in the file. The receiver may be nil.
func (all *Images) saved() []Image {
	if all == nil || !all.Saved {
		return nil
	}
	return all.List
}

// blobs are those in the file, each once however many images have it.
func (all *Images) blobs() (blobs []Blob) {
	seen := map[string]bool{}
	for _, image := range all.saved() {
		for _, blob := range image.Blobs() {
			if !seen[blob.Digest] {
				seen[blob.Digest], blobs = true, append(blobs, blob)
			}
		}
	}
	return blobs
}

// noteLacks has each image say what is wrong with one of its blobs. flaws are by digest.
func (all *Images) noteLacks(flaws map[string]string) {
	for i := range all.saved() {
		image := &all.List[i]
		image.Lacks = ""
		for _, blob := range image.Blobs() {
			if flaw := flaws[blob.Digest]; flaw != "" {
				image.Lacks = flaw
			}
		}
	}
}

// Blobs follow the volumes, where earlier versions do not look: images/DIGEST. One that could not be read is filled up
// with zeros or left out, and images/DIGEST.error says why.
const imagesDir, errorSuffix = "images/", ".error"

func (b *Backup) writeImages(t *tar.Writer) error {
	flaws := map[string]string{}
	for _, blob := range b.Images.blobs() {
		err := b.writeBlob(t, blob)
		if errors.As(err, new(*writeError)) {
			return err
		} else if err == nil {
			continue
		}
		flaws[blob.Digest] = err.Error()
		if err := b.writePart(t, imagesDir+blob.Digest+errorSuffix, []byte(err.Error())); err != nil {
			return err
		}
	}
	b.Images.noteLacks(flaws)
	return nil
}

func (b *Backup) writeBlob(t *tar.Writer, blob Blob) error {
	from, err := b.Blobs(blob, slices.ContainsFunc(b.Images.List, func(i Image) bool { return i.Config == blob }))
	if err != nil {
		return err
	}
	defer from.Close()
	unread, err := blob.CopyTo(t, imagesDir+blob.Digest, from)
	if err != nil {
		return &writeError{imagesDir + blob.Digest, err}
	}
	return unread
}

// CopyTo adds the blob to a tar file, and checks its digest. If from fails or has other bytes, unread says so, and the
// file can be continued all the same. err is that of t.
func (b Blob) CopyTo(t *tar.Writer, name string, from io.Reader) (unread, err error) {
	if err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: b.Size}); err != nil {
		return nil, err
	}
	buf, check := make([]byte, 256<<10), sha256.New()
	for left := b.Size; left > 0; {
		part := buf[:min(left, int64(len(buf)))]
		if unread == nil {
			_, unread = io.ReadFull(from, part)
		}
		if unread != nil {
			clear(part)
		}
		check.Write(part)
		if _, err := t.Write(part); err != nil {
			return nil, err
		}
		left -= int64(len(part))
	}
	if unread == nil && fmt.Sprintf("sha256:%x", check.Sum(nil)) != b.Digest {
		unread = errChecksum
	}
	return unread, nil
}

// readImages reads to the end of the tar file, and notes which images cannot be restored, also if it fails. t is nil if
// the place in the file is lost.
func (b *Backup) readImages(t *tar.Reader, each func(Blob, io.Reader) error) error {
	flaws := map[string]string{}
	for _, blob := range b.Images.blobs() {
		flaws[blob.Digest] = "it is damaged or cut off"
	}
	defer b.Images.noteLacks(flaws)
	for t != nil && len(flaws) > 0 {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err == nil && sparse(h) {
			err = fmt.Errorf("%s has holes", h.Name)
		}
		if err != nil {
			return damagedImages(err)
		}
		digest, failed := strings.CutSuffix(strings.TrimPrefix(h.Name, imagesDir), errorSuffix)
		if flaws[digest] == "" {
			continue
		}
		if failed {
			why, err := io.ReadAll(io.LimitReader(t, 500))
			if flaws[digest] = "it could not be read: " + printable.Line(string(why)); err != nil {
				return damagedImages(err)
			}
			continue
		}
		check := sha256.New()
		if each != nil {
			if err := each(Blob{digest, h.Size}, io.TeeReader(t, check)); err != nil {
				return err
			}
		}
		if _, err := io.Copy(check, t); err != nil {
			return damagedImages(err)
		}
		if fmt.Sprintf("sha256:%x", check.Sum(nil)) == digest {
			delete(flaws, digest)
		}
	}
	return nil
}

func damagedImages(err error) error {
	return fmt.Errorf("%w, or a part of one: read its images: %w", ErrDamaged, err)
}
