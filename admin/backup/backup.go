// Package backup is the file that a cluster is saved in: its state and its identity, with which a machine that has nothing
// becomes the first of the same cluster. It knows the form of the file, not what is in its parts.
// Package take makes a backup, and packages restore and rebuild restore one.
//
// A backup is a tar file, compressed with zstd, and then encrypted with age if there is a [Key]. The files of volumes follow
// the state, and images follow those; programs that do not know them read what is before.
package backup

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"
)

// Versions of what is in the file. The second has encrypted Secrets, which programs that know only the first cannot read.
// The third names restic snapshots, and has no files of volumes.
const (
	plainFormat  = 1
	format       = 2
	resticFormat = 3
)

// The parts of the file, in this order. The last one may be missing if nothing follows.
const (
	infoPart, identityPart, statePart, keysPart = "backup.json", "identity.json", "state", "secrets-keys.yaml"
)

// Info says what is in a backup.
type Info struct {
	Format   int       `json:"format"`
	Cluster  string    `json:"cluster"` // an ID that stays the same
	Made     time.Time `json:"made"`
	Version  string    `json:"version"` // of the program that made it
	Revision int64     `json:"revision"`
	Peers    []string  `json:"peers"`
	// Island: there was no quorum. What the others have written last may be missing.
	Island bool `json:"island,omitempty"`
	// SecretsKeys are the names of the keys that Secrets in State are encrypted with.
	SecretsKeys []string `json:"secretsKeys,omitempty"`
	// Scheduled: the schedule made it, and may delete it. Otherwise a person did, or a program that did not tell.
	Scheduled bool `json:"scheduled,omitempty"`
	// Series is the value of [SeriesKey]. Earlier versions wrote it only into scheduled backups.
	Series string `json:"series,omitempty"`
	// Volumes are those whose files follow the state, or are in Restic.
	Volumes []Volume `json:"volumes,omitempty"`
	// Restic has the files of Volumes; nil: they are in this file.
	Restic *Repository `json:"restic,omitempty"`
	// Images are those that no registry may have; nil: an earlier version made it, which did not look for them.
	Images *Images `json:"images,omitempty"`
	// Sum is the checksum of the identity, the state and the keys, for [Salvage]; "": an earlier version made it.
	Sum string `json:"crc64,omitempty"`
}

// Repository is one of restic. It has no ID if it could not be opened.
type Repository struct {
	Address string `json:"address"` // without a password
	ID      string `json:"id"`
	// InState: the saved cluster has its password, which by default is the passphrase of the backup.
	InState bool `json:"inState,omitempty"`
}

// Backup is all of it but the files of volumes, in memory.
type Backup struct {
	Info
	Identity []byte // JSON, secret
	State    []byte // see raftstore.Import
	Keys     []byte // the file of keys that Secrets in State are encrypted with; empty: it is kept apart
	// StateBytes is the size of the state of a backup that was read, also if State was not kept.
	StateBytes int64
	// OpenedWith says in words which kind of key opened a backup that was read; "": it is not encrypted.
	OpenedWith string
	// StateUnchecked: [Salvage] may have missed damage to the state. Unencrypted backups of earlier versions have only
	// one checksum for that, which is of the whole file.
	StateUnchecked bool
	// Files opens a tar archive of a volume's files to be written; needed for Volumes, unless Restic has them. If it fails, or reading does,
	// the backup is made without them, and the volume says why.
	Files func(Volume) (io.ReadCloser, error)
	// Blobs opens a layer, or the configuration of an image; needed if Images are Saved. If it fails, or reading does,
	// the backup is made without that image, which says why.
	Blobs func(blob Blob, config bool) (io.ReadCloser, error)
	// Deleted is asked when the files of a volume cannot be read: whether it has been deleted meanwhile. nil: none is.
	Deleted func(Volume) (bool, error)
	// Current lists the volumes as they are now, for [Backup.NoteUnsettled]; nil: that is not asked.
	Current func() ([]Volume, error)
}

// Write writes the file. key nil: it is not encrypted.
func (b *Backup) Write(w io.Writer, key *Key) (err error) {
	sealed, err := key.seal(w)
	if err != nil {
		return err
	}
	level := zstd.SpeedDefault
	if len(b.inside())+len(b.Images.saved()) > 0 {
		level = zstd.SpeedFastest
	}
	z, err := zstd.NewWriter(sealed, zstd.WithEncoderCRC(true), zstd.WithEncoderLevel(level))
	if err != nil {
		return err
	}
	b.Format = plainFormat
	if len(b.SecretsKeys) > 0 {
		b.Format = format
	}
	if b.Restic != nil {
		b.Format = resticFormat
	}
	b.Sum = sumOf(b.Identity, b.State, b.Keys)
	info, err := json.MarshalIndent(b.Info, "", "  ")
	if err != nil {
		return err
	}
	t := tar.NewWriter(z)
	for _, part := range []struct {
		name string
		data []byte
	}{{infoPart, append(info, '\n')}, {identityPart, b.Identity}, {statePart, b.State}, {keysPart, b.Keys}} {
		if part.name == keysPart && len(part.data) == 0 && len(b.Volumes)+len(b.Images.saved()) == 0 {
			continue
		}
		if err := b.writePart(t, part.name, part.data); err != nil {
			return err
		}
	}
	if err := b.writeVolumes(t); err != nil {
		return err
	}
	if err := b.writeImages(t); err != nil {
		return err
	}
	return errors.Join(t.Close(), z.Close(), sealed.Close())
}

// DataBytes is how much the file will have before compression, as far as that is known.
func (b *Backup) DataBytes() int64 {
	bytes := int64(len(b.State))
	for _, v := range b.inside() {
		bytes += v.Used
	}
	for _, blob := range b.Images.blobs() {
		bytes += blob.Size
	}
	return bytes
}

// Open returns the file to be read, which the caller closes, and how many bytes are expected at most.
// key nil: it is not encrypted.
func (b *Backup) Open(key *Key) (file io.ReadCloser, atMost int64) {
	r, w := io.Pipe()
	atMost = int64(len(b.State)+len(b.Identity)+len(b.Keys)) + 1<<20
	for _, v := range b.inside() {
		atMost += 2 * max(v.Size, v.Used) // files may not be compressible, and a local volume may have more than its claim says
	}
	for _, blob := range b.Images.blobs() {
		atMost += blob.Size + blob.Size/100 + 4<<10
	}
	go func() { w.CloseWithError(b.Write(w, key)) }()
	return r, atMost
}
