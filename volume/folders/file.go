package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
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
	if err := w.at(func(p place) error { failed = do(p.pair(ownFiles{w.Manager})); return nil }); err != nil {
		return fmt.Errorf("%w. If its project was moved, run `rookery compose -p %s up -d` there", err, w.record.Namespace)
	}
	if errors.Is(failed, fileops.ErrChanged) {
		failed = errors.New("it is written to without a pause, and so cannot be copied: stop what writes to it")
	}
	return errors.Join(failed, w.record.save())
}

// attachFile mounts a file whose service is too busy for the first copy, as when a running project moves here.
func (w *worker) attachFile(ctx context.Context, claim *v1.PersistentVolumeClaim, pair filesync.Pair) error {
	r := w.record
	err := w.syncFile(ctx, claim, pair)
	busy := errors.Is(err, fileops.ErrChanged) && !r.Base.Seeded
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

// releaseFile leaves an ordinary file with the volume's content. claim may be nil.
func (w *worker) releaseFile(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	r := w.record
	if claim != nil && r.Written { // else only the volume would have the service's writes
		err := w.at(place.createFile)
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ELOOP) { // its directory may be gone too
			return fmt.Errorf("create it again: %w", err)
		}
	}
	if claim != nil && hasCover(r) {
		if err := w.withPair(func(pair filesync.Pair) error { return w.syncFile(ctx, claim, pair) }); err != nil {
			return errors.Join(err, w.mountFile())
		}
	}
	w.disarmSeal()
	return cmp.Or(w.mount().unbind(), r.enter(ordinary), w.unstage())
}

// createFile makes an empty file, which is to get its claim's content, unless something has the name.
func (p place) createFile() error {
	if p.has(p.name) {
		return nil
	}
	p.record.forgetBase() // first, or the empty file would count as an edit after a crash
	if err := p.record.save(); err != nil {
		return err
	}
	return unix.Mknodat(fd(p.parent), p.name, unix.S_IFREG|0o600, 0)
}

// syncFile makes the machine's file equal to the volume's.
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
		if r.Base, err = pair.Sync(ctx, r.Base); !errors.Is(err, fileops.ErrChanged) || time.Since(began) > time.Second {
			break
		}
	}
	if err == nil {
		r.Epoch = history.Epoch().Number
	}
	return err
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
