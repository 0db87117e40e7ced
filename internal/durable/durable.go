// Package durable writes files and names so that they survive a power loss. A file's content is durable after an fsync
// of the file, and its name only after an fsync of its directory. New files have mode 0600. Errors are those of package
// os, with the path, so errors.Is finds ENOSPC in them.
//
// A file that may fall back to its previous content needs no fsync of its directory: renameio.WriteFile is enough.
package durable

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// SyncDir makes the names in a directory durable: what was created, renamed or removed there.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// WriteFile writes a file in place and makes its content durable, but not its name. It is not atomic, so it is for
// files that do not count before a [Rename] or a [SyncDir].
func WriteFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Rename renames a file or directory within one directory, and makes the new name durable. Its content has to be
// durable already.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// Replace writes a file atomically and durably, through a temporary file beside it. After a crash it has the old
// content or the new; after a nil return, the new. A file that exists keeps its mode.
func Replace(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := renameio.WriteFile(path, data, 0o600, renameio.IgnoreUmask(), renameio.WithTempDir(dir)); err != nil {
		return err
	}
	return SyncDir(dir)
}
