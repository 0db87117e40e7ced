package btrfs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// Receive implements volume.Snapshotter. It reads in small pieces: a connection wants a buffer around it.
func (s *Store) Receive(ctx context.Context, name string, r io.Reader) (volume.Snapshot, error) {
	return shelf.Receive(s.Shelf, name, r, func(path string, in *stream.Incoming) error {
		return s.receive(ctx, path, in)
	})
}

// awaited is for how many files of a stream it is cheaper to wait one by one than to sync the pool.
const awaited = 64

// receive applies a stream in a writable subvolume, and takes a snapshot of that. So one commit has the name and all
// of the content, before the sender is told.
func (s *Store) receive(ctx context.Context, path string, in *stream.Incoming) (err error) {
	dir := filepath.Dir(path)
	work, err := s.stage(dir, in)
	if err == nil {
		err = s.fill(ctx, work, in)
	}
	if err == nil {
		err = copySubvolume(work, path, readOnly)
	}
	if err != nil {
		return errors.Join(err, forget(work))
	}
	s.charge(ctx, dir, filepath.Base(path), in.Base)
	s.staging.put(staged{path: work, snapshot: path})
	return dropParts(dir, "")
}

// stage returns a writable subvolume with what a stream builds on. After an error that may not exist.
func (s *Store) stage(dir string, in *stream.Incoming) (work string, err error) {
	last := s.staging.take(dir, "")
	if in.After.Bytes == 0 && last.snapshot == filepath.Join(dir, in.Base) && last.intact() {
		return last.path, dropParts(dir, "")
	}
	work = filepath.Join(dir, "staging-"+rand.Text()+half)
	if err := last.delete(); err != nil {
		return work, err
	}
	return work, begin(dir, work, in)
}

// fill returns nil when all data of a stream is written. A snapshot would write it too, but report no failure.
func (s *Store) fill(ctx context.Context, work string, in *stream.Incoming) error {
	dir, kept := filepath.Dir(work), time.Now()
	in.Await = awaited
	err := in.Fill(ctx, work, func() error {
		if time.Since(kept) < s.keepEvery {
			return nil
		}
		defer func() { kept = time.Now() }()
		return keepPart(dir, work, in.Part())
	})
	switch {
	case errors.Is(err, stream.ErrCutOff):
		return errors.Join(err, keepPart(dir, work, in.Part()))
	case err != nil:
		return errors.Join(err, dropParts(dir, "")) // the pool may be full
	case in.Await < 0:
		return s.Sync()
	}
	return nil
}

// begin makes the subvolume in which a stream is applied.
func begin(dir, path string, in *stream.Incoming) error {
	if in.After.Bytes > 0 {
		err := copySubvolume(filepath.Join(dir, shelf.PartName(in.After)), path, 0)
		if errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("go on with %s: %w", in.Snapshot.ID, volume.ErrOtherPart)
		}
		return err
	}
	if err := dropParts(dir, ""); err != nil {
		return err
	}
	if in.Base == "" {
		return makeSubvolume(path)
	}
	err := copySubvolume(filepath.Join(dir, in.Base), path, 0)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s is the difference from %s: %w", in.Snapshot.ID, in.Base, volume.ErrNoSnapshot)
	}
	return err
}
