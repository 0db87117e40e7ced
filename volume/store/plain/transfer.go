package plain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// Send implements volume.Snapshotter.
func (s *Store) Send(ctx context.Context, name, id, base string, w io.Writer) error {
	return s.send(ctx, name, id, base, func(r io.Reader) error { return stream.Whole(r, id, base, w) })
}

// SendRest implements volume.Snapshotter.
func (s *Store) SendRest(ctx context.Context, name string, part volume.Part, w io.Writer, skipped func(int)) error {
	return s.send(ctx, name, part.Snapshot, part.Base, func(r io.Reader) error { return stream.Rest(r, part, w, skipped) })
}

func (s *Store) send(ctx context.Context, name, id, base string, do func(io.Reader) error) error {
	return shelf.Send(s.Shelf, name, id, base, func(from, before string) error {
		return stream.Difference(ctx, before, from, do)
	})
}

// Receive implements volume.Snapshotter. It reads in small pieces: a connection wants a buffer around it.
func (s *Store) Receive(ctx context.Context, name string, r io.Reader) (volume.Snapshot, error) {
	return shelf.Receive(s.Shelf, name, r, func(path string, in *stream.Incoming) error {
		return receive(ctx, path, in)
	})
}

func receive(ctx context.Context, path string, in *stream.Incoming) (err error) {
	dir := filepath.Dir(path)
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(path+shelf.Half), shelf.Prune(dir))
		}
	}()
	if err := begin(ctx, dir, path+shelf.Half, in); err != nil {
		return err
	}
	err = in.Fill(ctx, path+shelf.Half, func() error { return nil })
	if errors.Is(err, stream.ErrCutOff) {
		return errors.Join(err, keepPart(dir, path+shelf.Half, in.Part()))
	}
	if err != nil {
		return err
	}
	return appear(path)
}

// begin makes the directory that is to become the snapshot.
func begin(ctx context.Context, dir, path string, in *stream.Incoming) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if in.After.Bytes > 0 {
		err := os.Rename(filepath.Join(dir, shelf.PartName(in.After)), path)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("go on with %s: %w", in.Snapshot.ID, volume.ErrOtherPart)
		}
		return err
	}
	if err := dropParts(dir); err != nil {
		return err
	}
	if in.Base == "" {
		return os.Mkdir(path, 0o700)
	}
	base := filepath.Join(dir, in.Base)
	if _, err := os.Stat(base); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is the difference from %s: %w", in.Snapshot.ID, in.Base, volume.ErrNoSnapshot)
	}
	if err := share(ctx, base, path); err != nil {
		return err
	}
	var err error
	in.Own, err = own(ctx, path)
	return err
}

// own copies the files that have several names in a directory, so that they have no others elsewhere, and returns their inodes.
func own(ctx context.Context, dir string) (map[uint64]bool, error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names := map[uint64][]string{}
	err = d.Walk("", func(path string, _ int, stat *unix.Stat_t) error {
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR && stat.Nlink > 1 {
			names[stat.Ino] = append(names[stat.Ino], path)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	mine := map[uint64]bool{}
	for _, paths := range names {
		if len(paths) == 1 {
			continue
		}
		err := d.Unshare(ctx, paths[0])
		for _, path := range paths[1:] {
			err = errors.Join(err, d.Change(path, func(dir int, name string) error { return unix.Unlinkat(dir, name, 0) }), d.Link(paths[0], path))
		}
		if err != nil {
			return nil, err
		}
		stat, err := d.Stat(paths[0])
		if err != nil || stat == nil {
			return nil, errors.Join(err, fs.ErrNotExist)
		}
		mine[stat.Ino] = true
	}
	return mine, nil
}

// keepPart keeps what was received of a first copy. A difference has inodes in common with its base, and begins anew.
func keepPart(dir, from string, p volume.Part) error {
	if p.Bytes < shelf.PartMin || p.Base != "" {
		return nil
	}
	if err := settle(from); err != nil {
		return fmt.Errorf("keep what was received: %w", err)
	}
	return os.Rename(from, filepath.Join(dir, shelf.PartName(p)))
}

// DropParts deletes what there is of snapshots that were cut off, and nothing else.
func (s *Store) DropParts(name string) error { return shelf.Abandon(s.Shelf, name, os.RemoveAll) }

func dropParts(dir string) error {
	return shelf.DropParts(dir, "", os.RemoveAll)
}
