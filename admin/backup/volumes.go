package backup

import (
	"archive/tar"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc64"
	"io"
	"strings"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/damage"
)

// Volume is one that was to be in a backup.
type Volume struct {
	Name  string `json:"name"`  // of the PersistentVolume
	Claim string `json:"claim"` // NAMESPACE/NAME
	// Alias is what a Compose file calls Claim, if whoever has listed or read the volume knows that.
	Alias string `json:"-"`
	Size  int64  `json:"size"` // that it has room for; 0: it has no size limit
	Used  int64  `json:"-"`    // that it takes when the backup begins; 0: that is not known
	// Bytes are in the archive of its files, and Sum is that archive's checksum.
	Bytes int64  `json:"bytes"`
	Sum   string `json:"crc64,omitempty"`
	// Snapshot is restic's, if [Info.Restic] has the files. It has so many regular Files, with Bytes in them, and Sum
	// only tells it from others.
	Snapshot string `json:"snapshot,omitempty"`
	Files    int64  `json:"files,omitempty"`
	// Lacks is why the backup does not have its files; "": it has them.
	Lacks string `json:"lacks,omitempty"`
	// Damaged names files that were damaged on the volume's disk. The backup has all others.
	Damaged string `json:"damaged,omitempty"`
	// Transient: it lacks them because it was created or deleted while the backup was made, which is no failure.
	Transient bool `json:"transient,omitempty"`
	// Unsettled is during what its files were saved, such as "an update"; "": nothing was under way. See [Volume.Doubt].
	Unsettled string `json:"unsettled,omitempty"`
}

// Shown is how a message names the claim.
func (v Volume) Shown() string { return alias.Quote(cmp.Or(v.Alias, v.Claim)) }

// SetAliases gives the volumes theirs.
func (i Info) SetAliases(aliases alias.Set) {
	for n, v := range i.Volumes {
		i.Volumes[n].Alias = aliases[v.Claim]
	}
}

// Lacking is an error that names the volumes and images that are not in the backup; nil: it has all that were to be there. Of one that
// is being made, it is known when it has been read to its end.
func (b *Backup) Lacking() error {
	var errs []error
	for _, v := range b.Volumes {
		if v.Lacks != "" && !v.Transient {
			errs = append(errs, fmt.Errorf("the backup lacks the files of claim %s: %s", v.Shown(), v.Lacks))
		} else if flaw := v.Flaw(); flaw != "" {
			errs = append(errs, errors.New(flaw))
		}
	}
	for _, image := range b.Images.saved() {
		if image.Lacks != "" {
			errs = append(errs, fmt.Errorf("the backup lacks the image %s: %s", image, image.Lacks))
		}
	}
	return errors.Join(errs...)
}

// Flaw says, for a person, which of the saved volume's files cannot be restored; "": there are none.
func (v Volume) Flaw() string {
	if v.Damaged == "" || v.Lacks != "" {
		return ""
	}
	return fmt.Sprintf("the backup has the files of claim %s except those that were damaged: %s", v.Shown(), v.Damaged)
}

// The files of a volume are an archive in pieces, so that nobody has to know before how long it is, and the [Volume] as it is
// at their end: volumes/NAME/tar-000001 and so on, then volumes/NAME/end.json.
const (
	volumesDir, piecePrefix, endPart = "volumes/", "tar-", "end.json"
	// piece is how much is in memory at a time.
	piece = 4 << 20
)

// inside are the volumes that have their place in the file itself: all or none.
func (i *Info) inside() []Volume {
	if i.Restic != nil {
		return nil
	}
	return i.Volumes
}

func sum() hash.Hash { return crc64.New(crc64.MakeTable(crc64.ECMA)) }

// writeVolumes writes what Files has of the volumes, and notes in them what came of it.
func (b *Backup) writeVolumes(t *tar.Writer) error {
	buf := make([]byte, piece)
	for i := range b.inside() {
		v := &b.Volumes[i]
		v.Bytes, v.Sum, v.Lacks, v.Transient = 0, "", "", false
		files, err := b.Files(*v)
		if err == nil {
			err = b.writePieces(t, v, files, buf)
			_ = files.Close() // all of it has been read, or the reason is told
		}
		var broken *writeError
		if errors.As(err, &broken) {
			return err
		}
		if err != nil {
			b.NoteLack(v, err)
		}
		b.NoteUnsettled(i)
		end, err := json.Marshal(v)
		if err == nil {
			err = b.writePart(t, volumesDir+v.Name+"/"+endPart, end)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// NoteLack notes why the files of a volume could not be read.
func (b *Backup) NoteLack(v *Volume, cause error) {
	if v.Lacks = cause.Error(); b.Deleted == nil {
		return
	}
	switch deleted, err := b.Deleted(*v); {
	case err != nil:
		v.Lacks += fmt.Sprintf(" (it is not known whether it has been deleted: %v)", err)
	case deleted:
		v.Lacks, v.Transient = "it was deleted while the backup was made", true
	}
}

func (b *Backup) writePieces(t *tar.Writer, v *Volume, files io.Reader, buf []byte) error {
	check := sum()
	for n := 1; ; n++ {
		have, err := fill(buf, files)
		if have > 0 {
			check.Write(buf[:have])
			v.Bytes += int64(have)
			if err := b.writePart(t, fmt.Sprintf("%s%s/%s%06d", volumesDir, v.Name, piecePrefix, n), buf[:have]); err != nil {
				return err
			}
		}
		if left, partly := errors.AsType[*damage.LeftOut](err); partly {
			v.Damaged, err = left.Files, io.EOF
		}
		if errors.Is(err, io.EOF) {
			v.Sum = fmt.Sprintf("%x", check.Sum(nil))
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// fill reads until buf is full. Unlike [io.ReadFull] it tells an end from an archive that was cut off.
func fill(buf []byte, r io.Reader) (n int, err error) {
	for n < len(buf) && err == nil {
		var more int
		more, err = r.Read(buf[n:])
		n += more
	}
	return n, err
}

// writeError is that the backup cannot be written, whatever is to be in it.
type writeError struct {
	part string
	err  error
}

func (e *writeError) Error() string { return fmt.Sprintf("write %s: %v", e.part, e.err) }
func (e *writeError) Unwrap() error { return e.err }

func (b *Backup) writePart(t *tar.Writer, name string, data []byte) error {
	err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data)), ModTime: b.Made})
	if err == nil {
		_, err = t.Write(data)
	}
	if err != nil {
		return &writeError{name, err}
	}
	return nil
}

// readVolumes reads what writeVolumes has written. each may leave a part of the files unread.
func (b *Backup) readVolumes(t *tar.Reader, each func(v Volume, files io.Reader) error) error {
	for i := range b.inside() {
		f := &files{tar: t, volume: &b.Volumes[i], sum: sum()}
		f.err = f.next()
		if f.err == nil && each != nil {
			if err := each(*f.volume, f); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, f); err != nil && f.volume.Lacks == "" {
			return err
		}
	}
	return nil
}

// files reads the archive of a volume. It ends with [io.EOF] only if that is whole.
type files struct {
	tar    *tar.Reader
	volume *Volume
	sum    hash.Hash
	bytes  int64
	err    error
}

func (f *files) Read(p []byte) (int, error) {
	for f.err == nil {
		n, err := f.tar.Read(p)
		if n > 0 {
			f.sum.Write(p[:n])
			f.bytes += int64(n)
			return n, nil
		}
		switch {
		case errors.Is(err, io.EOF):
			f.err = f.next()
		case err != nil:
			f.err = f.damaged(err)
		}
	}
	return 0, f.err
}

// next goes to the next piece. The error is [io.EOF] if that was the last one, and all are there.
func (f *files) next() error {
	h, err := f.tar.Next()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return f.damaged(err)
	}
	part, ours := strings.CutPrefix(h.Name, volumesDir+f.volume.Name+"/")
	switch {
	case sparse(h):
		return f.damaged(fmt.Errorf("%s has holes", h.Name))
	case ours && strings.HasPrefix(part, piecePrefix):
		return nil
	case !ours || part != endPart:
		return f.damaged(fmt.Errorf("there is %s", h.Name))
	}
	end := Volume{}
	if err := json.NewDecoder(io.LimitReader(f.tar, maxPart)).Decode(&end); err != nil {
		return f.damaged(err)
	}
	if end.Name != f.volume.Name {
		return f.damaged(fmt.Errorf("it ends as volume %q", end.Name))
	}
	if end.Lacks == "" && (end.Bytes != f.bytes || end.Sum != fmt.Sprintf("%x", f.sum.Sum(nil))) {
		return f.damaged(errChecksum)
	}
	// Only so much is kept of each of many volumes.
	end.Name, end.Claim = f.volume.Name, f.volume.Claim
	end.Lacks, end.Sum = fmt.Sprintf("%.500s", end.Lacks), fmt.Sprintf("%.16s", end.Sum)
	end.Unsettled, end.Damaged = fmt.Sprintf("%.200s", end.Unsettled), printable.Short(end.Damaged, 1000)
	*f.volume = end
	if end.Lacks != "" {
		return fmt.Errorf("the backup lacks the files of claim %s: %s", end.Claim, end.Lacks)
	}
	return io.EOF
}

func (f *files) damaged(err error) error {
	return fmt.Errorf("%w, or a part of one: read the files of claim %s: %w", ErrDamaged, f.volume.Claim, err)
}
