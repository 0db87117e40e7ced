package btrfs

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// keepPart keeps a subvolume that is being filled as it is now, in the place of the part before.
func keepPart(dir, from string, p volume.Part) error {
	name := shelf.PartName(p)
	if _, err := os.Stat(filepath.Join(dir, name)); p.Bytes < shelf.PartMin || err == nil {
		return nil
	}
	if err := copySubvolume(from, filepath.Join(dir, name), readOnly); err != nil {
		return fmt.Errorf("keep what was received: %w", err)
	}
	return dropParts(dir, name)
}

// DropParts deletes what there is of snapshots that were cut off, and nothing else.
func (s *Store) DropParts(name string) error { return shelf.Abandon(s.Shelf, name, deleteSubvolume) }

// dropParts deletes all parts but one.
func dropParts(dir, but string) error {
	return shelf.DropParts(dir, but, deleteSubvolume)
}
