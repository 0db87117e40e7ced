package backup

import (
	"archive/tar"
	"errors"
	"fmt"
	"hash"
	"io"
)

var errChecksum = errors.New("the checksum does not match")

// Salvage is [Scan] for a damaged file. A volume or image that cannot be read whole says so in its Lacks, and reading goes on
// with the next one if the file allows. It fails if the identity or the state is damaged, as far as that can be told:
// see [Backup.StateUnchecked].
func Salvage(r io.Reader, key *Key, visit Visitor) (*Backup, error) { return scan(r, key, visit, true) }

func sumOf(parts ...[]byte) string {
	check := sum()
	for _, part := range parts {
		check.Write(part)
	}
	return fmt.Sprintf("%x", check.Sum(nil))
}

// salvageRest is readVolumes and readImages for [Salvage]. head has been given the parts that [Info.Sum] is of.
func (b *Backup) salvageRest(t *tar.Reader, head hash.Hash, visit Visitor) error {
	if b.Sum != "" && b.Sum != fmt.Sprintf("%x", head.Sum(nil)) {
		return errors.New("the state of the cluster in the backup is damaged: use another backup")
	}
	b.StateUnchecked = b.Sum == "" && b.OpenedWith == ""
	lost := false // the place in the tar file
	for i := range b.inside() {
		v := &b.Volumes[i]
		if lost {
			v.Lacks = "they are behind the place where the file is damaged or cut off"
			continue
		}
		f := &files{tar: t, volume: v, sum: sum()}
		if f.err = f.next(); f.err == nil && visit.Volume != nil {
			if err := visit.Volume(*v, f); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, f); errors.Is(err, ErrDamaged) {
			v.Lacks, lost = "they are damaged or cut off", !errors.Is(err, errChecksum)
		}
	}
	if lost {
		t = nil
	}
	if err := b.readImages(t, visit.Blob); !errors.Is(err, ErrDamaged) { // else the images say what they lack
		return err
	}
	return nil
}
