package copies

import (
	"errors"
	"os"
)

var errNotKept = errors.New("the kept data has been discarded, restored or moved meanwhile")

// KeptFiles returns the directory with the kept data that has a name in this peer's stores, for reading only. Nothing
// is written, so it works on a full disk, and nothing is held. What was read counts only if intact returns nil
// afterwards: stores rename a volume before they delete its files.
func (c *Copier) KeptFiles(name string) (dir string, intact func() error, err error) {
	switch l, _ := c.lookup(name); {
	case l.Kept == nil:
		err = errNotKept
	case l.About.Local:
		dir, err = c.cfg.Local.Path(name)
	case l.Files && (l.Writable || l.Head.Snapshot == ""): // the files may have more than the snapshot
		dir, err = c.shelf.opened().Path(name)
	default:
		dir, err = c.shelf.snapshotPath(name, l.Head.Snapshot)
	}
	return dir, func() error {
		l, _ := c.lookup(name)
		_, err := os.Stat(dir)
		if l.Kept == nil || errors.Is(err, os.ErrNotExist) {
			return errNotKept
		}
		return err
	}, err
}
