package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/folder"
	"github.com/rundigitalplatform/rookery/peer/internal/fileops"
	"github.com/rundigitalplatform/rookery/peer/internal/filesync"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var errForeign = errors.New("another peer has taken it over")

// ownFiles writes only to claims whose file is still this machine's. One that has been away learns that last.
type ownFiles struct{ *Manager }

func (o ownFiles) File(ctx context.Context, r fileops.Request) (fileops.File, io.ReadCloser, error) {
	if r.Op == fileops.Put || r.Op == fileops.Chown {
		if claim, err := o.current(ctx, r.Namespace, r.Name); err != nil || claim != nil && o.isForeign(claim) {
			return fileops.File{}, nil, cmp.Or(err, errForeign)
		}
	}
	return o.cfg.Files.File(ctx, r)
}

// pair returns the two sides of a single file.
func (p place) pair(volumes filesync.Volumes) filesync.Pair {
	keep := func() (*os.File, error) {
		name, err := p.record.nextKept()
		if err != nil {
			return nil, err
		}
		return create(p.parent, name)
	}
	return filesync.Pair{Dir: p.parent, Name: p.name, Namespace: p.record.Namespace, Claim: p.record.Claim, Volumes: volumes, Keep: keep}
}

// withPair saves the record after do.
func (w *worker) withPair(do func(filesync.Pair) error) error {
	var failed error
	if err := at(w.record, func(p place) error { failed = do(p.pair(ownFiles{w.Manager})); return nil }); err != nil {
		return fmt.Errorf("%w. If its project was moved, run `rookery compose -p %s up -d` there", err, w.record.Namespace)
	}
	if errors.Is(failed, filesync.ErrBusy) {
		failed = errors.New("it is written to without a pause, and so cannot be copied: stop what writes to it")
	}
	return errors.Join(failed, w.record.save())
}

const (
	// copyRate, in bytes a second, bounds what a file that changes all the time writes to the machine's disk.
	copyRate = 256 << 10
	// rest is how long a mounted file has to stay unchanged, at least, before it becomes an ordinary one again.
	rest = 5 * time.Second
)

// lag is what a worker knows of a single file whose copy may not keep up with its service.
type lag struct {
	mounted bool      // the volume's file is, on the machine's
	etag    string    // of the volume's file
	changed time.Time // when that was new
}

// attachFile mounts a file whose service is too busy for the first copy, as when a running project moves here.
func (w *worker) attachFile(ctx context.Context, claim *v1.PersistentVolumeClaim, pair filesync.Pair) error {
	r := w.record
	err := w.syncFile(ctx, claim, pair)
	busy := errors.Is(err, filesync.ErrBusy) && !r.Base.Seeded
	if busy {
		if user, _, unlisted := w.users(ctx, r); user == "" {
			return cmp.Or(unlisted, err)
		}
		r.Written = true
		r.Base, err = pair.Yield(ctx, r.Base)
	}
	if err != nil {
		return err
	}
	r.Fresh, r.Wins, w.snapshotted = false, "", ""
	if err := r.enter(covered); err != nil || !busy {
		return err
	}
	return w.mountFile()
}

// followFile keeps an attached file current: by a copy if that takes about a second, and otherwise by a mount.
func (w *worker) followFile(ctx context.Context, claim *v1.PersistentVolumeClaim, pair filesync.Pair) error {
	r, flushed := w.record, w.flushed.Swap(false)
	f, err := pair.Stat(ctx)
	if err != nil {
		return errors.Join(err, w.mountFile())
	}
	if f.ETag != w.etag {
		w.etag, w.changed = f.ETag, time.Now()
	}
	behind := r.Base.Behind(f)
	r.Written = r.Written || behind
	lags := behind && (w.mounted || f.Size > copyRate) && time.Since(w.changed) < max(rest, time.Duration(f.Size/copyRate)*time.Second)
	if lags && flushed { // after `stop`, the user may want to replace it
		user, _, err := w.users(ctx, r)
		lags = user != "" || err != nil
	}
	if !lags {
		if err := w.syncFile(ctx, claim, pair); err == nil || !behind {
			return err
		} else if !errors.Is(err, filesync.ErrBusy) {
			return errors.Join(err, w.mountFile())
		}
	}
	unmounted := w.mountFile() // first: no edit may follow Yield
	r.Base, err = pair.Yield(ctx, r.Base)
	return errors.Join(unmounted, err)
}

// mountFile shows the volume's file in the place of one that may be outdated.
func (w *worker) mountFile() error {
	if r := w.record; w.mounted || !r.File || !r.needsSeal() || !hasCover(r) {
		return nil
	}
	if err := w.record.save(); err != nil {
		return err
	}
	return errors.Join(folder.Seal(w.record.Entry), w.remount())
}

// syncFile makes the machine's file equal to the volume's, and an ordinary one.
func (w *worker) syncFile(ctx context.Context, claim *v1.PersistentVolumeClaim, pair filesync.Pair) error {
	r := w.record
	history, err := w.history(ctx, claim)
	if err != nil {
		return err
	}
	pair.Restored = func(ctx context.Context) (_ bool, err error) {
		if err = w.catchUp(ctx); err == nil {
			history, err = w.history(ctx, claim)
		}
		// Without a failover, an earlier time is that of `cp -p`, or of a clock that was set back.
		return history.RestoredSince(r.Epoch) || history.Epoch().Number == r.Epoch, err
	}
	pair.VolumeWins = w.restoredWhileDown(history) && !r.Fresh
	if r.Phase == ordinary && !history.Local {
		pair.Replacing = func(ctx context.Context, hash string) error { return w.snapshotFile(ctx, claim, hash) }
	}
	for began := time.Now(); ; {
		if r.Base, err = pair.Sync(ctx, r.Base); !errors.Is(err, filesync.ErrBusy) || time.Since(began) > time.Second {
			break
		}
	}
	if err != nil {
		return err
	}
	if r.Epoch = history.Epoch().Number; !w.mounted {
		return nil
	}
	w.mounted = false
	return w.mount().unbind()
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
	_ = at(r, func(p place) error { p.pair(m.cfg.Files).Await(ctx, r.Base); return nil }) // the next step says why not
}
