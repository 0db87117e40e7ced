package shelf

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// The functions of this file are what the verbs of a [volume.Snapshotter] have in common on any file system: they check
// names, find paths, make the verb idempotent and word its error. The store passes in the step that touches data.
// They are no methods, because stores embed a Shelf and must not inherit them.

// Remove renames a volume's directory before removeAll deletes it, so that a crash leaves the whole volume or none.
// removeAll has to accept a directory that does not exist.
func Remove(s Shelf, name string, removeAll func(dir string) error) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	err = removeAll(dir + Doomed) // an earlier removal may have been cut off
	if err == nil {
		err = os.Rename(dir, dir+Doomed)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = errors.Join(durable.SyncDir(string(s)), removeAll(dir+Doomed))
	}
	if err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	return nil
}

// Restore calls restore with the path of a snapshot.
func Restore(s Shelf, name, id string, restore func(from string) error) error {
	from, err := s.Find(name, id)
	if err != nil {
		return err
	}
	if err := restore(from); err != nil {
		return fmt.Errorf("restore volume %s from %s: %w", name, id, err)
	}
	return nil
}

// Clone has clone copy a snapshot of the volume from to the volume name, unless that has it. After an error clone must
// have left nothing.
func Clone(s Shelf, name, from, id string, clone func(source, path string) error) error {
	source, err := s.Find(from, id)
	if err != nil {
		return err
	}
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, id)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = clone(source, path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("clone snapshot %s of volume %s: %w", id, from, err), Prune(dir))
	}
	return nil
}

// Retire calls remove with the path of a volume's files, which need not exist.
func Retire(s Shelf, name string, remove func(path string) error) error {
	dir, err := s.At(name)
	if err != nil {
		return err
	}
	if err := remove(filepath.Join(dir, Files)); err != nil {
		return fmt.Errorf("delete the files of volume %s: %w", name, err)
	}
	return nil
}

// Forget calls remove with the path of a snapshot, if it exists.
func Forget(s Shelf, name, id string, remove func(path string) error) error {
	path, err := s.Find(name, id)
	if errors.Is(err, volume.ErrNoSnapshot) {
		return nil
	}
	if err == nil {
		err = remove(path)
	}
	if err != nil {
		return fmt.Errorf("forget snapshot %s of volume %s: %w", id, name, err)
	}
	return nil
}

// Send calls send with the paths of a snapshot and of its base; before is empty if base is.
func Send(s Shelf, name, id, base string, send func(from, before string) error) error {
	from, err := s.Find(name, id)
	if err != nil {
		return err
	}
	before := ""
	if base != "" {
		if before, err = s.Find(name, base); err != nil {
			return err
		}
	}
	if err := send(from, before); err != nil {
		return fmt.Errorf("send snapshot %s of volume %s: %w", id, name, err)
	}
	return nil
}

// Receiver makes the snapshot at path from a stream. The directory above path exists.
type Receiver = func(path string, in *stream.Incoming) error

// Receive opens a stream and hands it to receive. The stream of a snapshot that the volume has already is skipped.
func Receive(s Shelf, name string, r io.Reader, receive Receiver) (volume.Snapshot, error) {
	dir, err := s.At(name)
	if err != nil {
		return volume.Snapshot{}, err
	}
	in, err := stream.Open(r)
	if err == nil {
		err = receiveNew(filepath.Join(dir, in.Snapshot.ID), in, receive)
	}
	if err != nil {
		return volume.Snapshot{}, fmt.Errorf("receive a snapshot of volume %s: %w", name, err)
	}
	return in.Snapshot, nil
}

func receiveNew(path string, in *stream.Incoming, receive Receiver) error {
	if _, err := os.Stat(path); err == nil {
		return in.Skip()
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return receive(path, in)
}

// Used calls measure with [Shelf.Latest].
func Used(s Shelf, name string, measure func(path string) (int64, error)) (bytes int64, err error) {
	path, err := s.Latest(name)
	if err == nil {
		bytes, err = measure(path)
	}
	if err != nil {
		return 0, fmt.Errorf("measure volume %s: %w", name, err)
	}
	return bytes, nil
}

// DropParts has removeAll delete the parts in a volume's directory, except the one named keep.
func DropParts(dir, keep string, removeAll func(path string) error) error {
	all, err := Parts(dir)
	for _, name := range all {
		if name != keep {
			err = errors.Join(err, removeAll(filepath.Join(dir, name)))
		}
	}
	return err
}

// Abandon is [DropParts] for all parts of a volume, and deletes its directory if it has nothing else.
func Abandon(s Shelf, name string, removeAll func(path string) error) error {
	dir, err := s.At(name)
	if err == nil {
		err = errors.Join(DropParts(dir, "", removeAll), Prune(dir))
	}
	if err != nil {
		return fmt.Errorf("delete the parts of volume %s: %w", name, err)
	}
	return nil
}

// Prune deletes the directory of a volume if it exists and is empty.
func Prune(dir string) error {
	if err := unix.Rmdir(dir); err != nil && !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}
