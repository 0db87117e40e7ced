package btrfs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
	"github.com/rundigitalplatform/rookery/volume/store/stream"
)

// Send implements volume.Snapshotter.
func (s *Store) Send(ctx context.Context, name, id, base string, w io.Writer) error {
	return s.send(ctx, name, id, base, func(r io.Reader) error { return stream.Whole(r, id, base, w) })
}

// SendRest implements volume.Snapshotter.
func (s *Store) SendRest(ctx context.Context, name string, part volume.Part, w io.Writer, skipped func(int)) error {
	return s.send(ctx, name, part.Snapshot, part.Base, func(r io.Reader) error {
		return stream.Rest(bufio.NewReaderSize(r, 256<<10), part, w, skipped)
	})
}

// send calls do with the stream of a snapshot: the kernel's where it can make one, else a comparison of the files.
func (s *Store) send(ctx context.Context, name, id, base string, do func(io.Reader) error) error {
	return shelf.Send(s.Shelf, name, id, base, func(from, before string) error {
		kernel, err := s.kernelCan(ctx, name, from, before)
		if err != nil {
			return err
		}
		if !kernel {
			return stream.Difference(ctx, before, from, do)
		}
		if err = sendByKernel(ctx, from, before, do); errors.Is(err, errKernel) {
			s.noteRefusal(name, err)
			return fmt.Errorf("%w; the next attempt compares the files instead", err)
		}
		return err
	})
}

// kernelCan is whether the kernel's stream is to be sent.
//
// Grafts get new inodes in each snapshot: the kernel would send all their data again, or take them for other files
// that have the same numbers. And it gives up in the middle of a stream at a path over PATH_MAX, which a dry run
// shows. That is cut short after dryRun, unless the kernel has refused this volume the last time.
func (s *Store) kernelCan(ctx context.Context, name, snapshot, base string) (bool, error) {
	if base != "" {
		for _, path := range []string{snapshot, base} {
			if grafts, err := graftsOf(filepath.Dir(path), filepath.Base(path)); err != nil || grafts != "" {
				return false, err
			}
		}
	}
	trial := ctx
	if _, refused := s.refused.Load(name); !refused {
		var cancel context.CancelFunc
		trial, cancel = context.WithTimeout(ctx, s.dryRun)
		defer cancel()
	}
	switch err := tryKernel(trial, snapshot, base); {
	case errors.Is(err, errKernel):
		s.noteRefusal(name, err)
		return false, nil
	case err != nil && trial.Err() == nil:
		return false, err
	}
	if ctx.Err() == nil {
		s.refused.Delete(name)
	}
	return true, ctx.Err()
}

// dryRun is enough for the usual difference, and is no delay worth naming for a large one.
const dryRun = time.Second

func (s *Store) noteRefusal(name string, err error) {
	if _, known := s.refused.Swap(name, true); !known {
		s.log.Info("a volume is sent by comparing its files, which takes longer; a path over 4096 bytes is the usual cause",
			"volume", name, "err", err)
	}
}
