package filesync

import "github.com/rundigitalplatform/rookery/volume/files/fileops"

// Base is what both sides were when they were last equal. It is comparable, and the caller stores it as JSON. Its zero
// value means that this is not known.
type Base struct {
	Version  version `json:"version,omitzero"`
	Modified int64   `json:"modified,omitempty"` // of the volume's file, in Unix nanoseconds
	Stamp    string  `json:"stamp,omitempty"`    // of the volume's file: the last push
	// Machine and Volume are the ETags with which a side is known to have Version.
	Machine string `json:"machine,omitempty"`
	Volume  string `json:"volume,omitempty"`
	// Seeded says of a base that is not known that the machine's file counts, as when the volume was just filled from it.
	Seeded bool `json:"seeded,omitempty"`
	// Kept is the hash of the losing version while a conflict is not settled, so that it is kept only once.
	Kept string `json:"kept,omitempty"`
}

func (b Base) known() bool { return b.Version != version{} }

// Behind tells whether the volume's file was written to since the base.
func (b Base) Behind(volume fileops.File) bool {
	modified := volume.Modified.UnixNano()
	return b.known() && volume.Kind == fileops.Regular && !volume.Torn &&
		(modified > b.Modified || modified < b.Modified && volume.Stamp == b.Stamp)
}

// wentBack tells whether the volume's file is of before the base, as after a failover or a restore.
func (b Base) wentBack(volume side) bool {
	return volume.Modified.UnixNano() < b.Modified || volume.Stamp != b.Stamp
}

// version is what is compared. It is zero for a missing file.
type version struct {
	Hash string `json:"hash"`
	UID  uint32 `json:"uid"`
	GID  uint32 `json:"gid"`
	Mode uint32 `json:"mode"`
}

type direction int

const (
	equal direction = iota
	push            // from the machine to the volume
	pull
)

// decide tells which way to copy, and whether what is overwritten has to be kept first. See [Pair.VolumeWins].
func decide(base Base, machine, volume side, volumeWins bool) (_ direction, keep bool) {
	differ := machine.version.Hash != volume.version.Hash
	edited, written := machine.version.Hash != base.Version.Hash, volume.version.Hash != base.Version.Hash
	switch {
	case volume.version == version{}:
		return push, false
	case volume.Torn:
	case machine.Torn: // the user may have edited it since
		return pull, differ && edited
	case machine.version == volume.version:
		return equal, false
	case volumeWins, !base.known() && !base.Seeded, !edited && !base.wentBack(volume):
		return pull, differ && edited
	case base.known() && written && volume.Modified.UnixNano() >= base.Modified: // the machine's is outdated, edited or not
		return pull, differ
	}
	return push, differ && written
}

// merged is theirs, unless ours has changed.
func merged(base, ours, theirs uint32) uint32 {
	if ours != base {
		return ours
	}
	return theirs
}
