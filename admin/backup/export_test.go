package backup

import "io"

// ReadVolumes does the same, and calls each with a tar archive of the files of every volume that has some there. Reading one ends
// with an error if it is damaged or not whole; each may leave it unread. An error of each is returned at once.
func ReadVolumes(r io.Reader, key *Key, each func(v Volume, files io.Reader) error) (*Backup, error) {
	return withState(Scan, r, key, each)
}

// ReadSalvaged is [Read] for a damaged file, as [Salvage] is for [Scan].
func ReadSalvaged(r io.Reader, key *Key) (*Backup, error) { return withState(Salvage, r, key, nil) }
