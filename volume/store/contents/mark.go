package contents

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Mark is a file beside a pool's image while a backup of the live folders has all current data of that image. Tools take
// it with --exclude-if-present or --exclude-tag.
//
// It is no CACHEDIR.TAG or .nobackup. Many backups honour those together with --one-file-system, or read a snapshot of
// the disk. They miss the folders, and would then succeed without any data.
const Mark = ".rookery-duplicate"

// MarkAdvice is a sentence for the user whose disk has just got a pool.
const MarkAdvice = "A backup that has the folder can skip the pool's large image with `--exclude-if-present " + Mark +
	"` (tar: `--exclude-tag`)"

const markText = `The files in this directory are also in their live folders, so a backup of those can leave it out:
  tar --exclude-tag=` + Mark + `      restic or borg --exclude-if-present ` + Mark + `
Do not use that with --one-file-system, on a snapshot of this disk, or without the Rookery that has the folders.
Rookery deletes this file while the directory has data that no folder shows.
`

// duplicate tells whether a pool has volumes of this peer's folders, and beside them only copies and snapshots.
func (p Pool) duplicate() bool {
	shown := func(v Volume) bool { return v.Path != "" && v.FolderPeer == p.Peer }
	return slices.ContainsFunc(p.Volumes, shown) && !slices.ContainsFunc(p.Volumes, func(v Volume) bool {
		return !v.Local && (v.Role == Kept || v.Role == Primary && !shown(v))
	})
}

// Unmark deletes the [Mark] of a pool that is about to get a volume. The next [Write] decides anew.
func Unmark(dir string) error { return writeMark(dir, false) }

// writeMark creates or deletes the [Mark] of the pool in a directory.
func writeMark(dir string, wanted bool) error {
	path := filepath.Join(dir, "replicated", Mark)
	_, missing := os.Lstat(path)
	var err error
	switch {
	case wanted && missing != nil:
		err = durable.Replace(path, []byte(markText))
	case !wanted && missing == nil:
		err = errors.Join(os.Remove(path), durable.SyncDir(filepath.Dir(path)))
	}
	if errors.Is(err, fs.ErrNotExist) { // the pool has no replicated volumes
		return nil
	}
	return err
}
