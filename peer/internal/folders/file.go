package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/peer/internal/fileops"
	"github.com/rundigitalplatform/rookery/peer/internal/filesync"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var errForeign = errors.New("another peer has taken it over")

// ownFiles writes only to claims whose file is still this machine's. One that has been away learns that last.
type ownFiles struct{ *Manager }

func (o ownFiles) File(ctx context.Context, r fileops.Request) (fileops.File, io.ReadCloser, error) {
	if r.Op == fileops.Put {
		if claim, err := o.current(ctx, r.Namespace, r.Name); err != nil || claim != nil && o.isForeign(claim) {
			return fileops.File{}, nil, cmp.Or(err, errForeign)
		}
	}
	return o.cfg.Files.File(ctx, r)
}

// pair returns the two sides of a single file. The caller closes its Dir.
func (r *record) pair(volumes filesync.Volumes) (filesync.Pair, error) {
	dir, err := openParent(r.Path)
	keep := func() (*os.File, error) {
		name, err := r.nextKept()
		if err != nil {
			return nil, err
		}
		return create(dir, name)
	}
	return filesync.Pair{
		Dir: dir, Name: filepath.Base(r.Path), Namespace: r.Namespace, Claim: r.Claim, Volumes: volumes, Keep: keep,
	}, err
}

func (w *worker) syncFile(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	r := w.record
	pair, err := r.pair(ownFiles{w.Manager})
	if err != nil {
		return fmt.Errorf("%w: if its project was moved, run `rookery compose -p %s up -d` there", err, r.Namespace)
	}
	defer pair.Dir.Close()
	history, err := w.history(ctx, claim)
	if err != nil {
		return err
	}
	pair.Restored = func(ctx context.Context) (_ bool, err error) {
		if err = w.catchUp(ctx); err == nil {
			history, err = w.history(ctx, claim)
		}
		return history.RestoredSince(r.Epoch) || w.isForeign(claim), err
	}
	pair.VolumeWins = w.restoredWhileDown(history) && !r.Fresh
	if r.Phase == ordinary && !history.Local {
		pair.Replacing = func(ctx context.Context, hash string) error { return w.snapshotFile(ctx, claim, hash) }
	}
	for range tries {
		if r.Base, err = pair.Sync(ctx, r.Base); !errors.Is(err, filesync.ErrBusy) {
			break
		}
	}
	if errors.Is(err, errForeign) { // both versions are here
		err = nil
	} else if errors.Is(err, filesync.ErrBusy) {
		err = errors.New("it is written to without a pause, and so cannot be copied: mount its directory instead")
	} else if err == nil {
		r.Epoch = history.Epoch().Number
	}
	return errors.Join(err, r.save())
}

// snapshotFile makes one restore point of a file's content, however often its replacement fails.
func (w *worker) snapshotFile(ctx context.Context, claim *v1.PersistentVolumeClaim, hash string) error {
	if w.snapshotted == hash {
		return nil
	}
	if err := w.snapshot(ctx, claim); err != nil {
		return fmt.Errorf("take a snapshot first: %w", err)
	}
	w.snapshotted = hash
	return nil
}

// history has the epochs of a claim's volume.
func (m *Manager) history(ctx context.Context, claim *v1.PersistentVolumeClaim) (lifecycle.Record, error) {
	pv, err := m.volumeOf(ctx, claim)
	if err != nil || pv == nil {
		return lifecycle.Record{}, cmp.Or(err, errNoVolume)
	}
	return volume.RecordOf(pv, claim), nil
}

// awaitFile returns when a side may have changed, or ctx ends.
func (m *Manager) awaitFile(ctx context.Context, r *record) {
	if pair, err := r.pair(m.cfg.Files); err == nil { // else the next step says why not
		defer pair.Dir.Close()
		pair.Await(ctx, r.Base)
	}
}
