package folders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/folders/filesync"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// changePhase takes a step that [transition] has returned.
func (p *pass) changePhase(ctx context.Context, next step) error {
	switch next {
	case stepImport, stepCover, stepAttachFile:
		return p.attach(ctx, next)
	case stepReleaseFile:
		return p.releaseFile(ctx, p.claim)
	case stepUncover:
		if err := p.directory(directory.restore); err != nil {
			return err
		}
		return p.unstage()
	}
	history, err := p.history(ctx, p.claim)
	if err != nil {
		return err
	}
	p.record.Epoch = history.Epoch().Number
	err = p.exportUnbound(ctx)
	if short, is := errors.AsType[noRoom](err); is {
		err = p.beginMove(ctx, short)
	}
	if err != nil {
		return errors.Join(err, p.remount())
	}
	return nil
}

func (p *pass) attach(ctx context.Context, next step) error {
	r, claim, used := p.record, p.claim, p.facts.claimInUse
	if r.TakenBy != "" {
		return fmt.Errorf("project %s has used that path since: run `rookery compose up -d` there as root to take it back", r.TakenBy)
	}
	pv, err := p.volumeOf(ctx, claim)
	if err != nil || pv == nil {
		return cmp.Or(err, errNoVolume)
	}
	if r.VolumeName = volume.Name(pv); next == stepAttachFile {
		return p.withPair(func(pair filesync.Pair) error { return p.attachFile(ctx, claim, pair) })
	}
	for _, other := range p.all() {
		if e := other.seen.Load(); other != p.worker && e.State == folder.Attached && folder.Overlap(e.Path, r.Path) {
			return fmt.Errorf("%s is attached for project %s: take that down first", e.Path, e.Namespace)
		}
	}
	around := func(mirror func() error) error { return p.importInto(ctx, claim, mirror) }
	if next == stepCover {
		return p.directory(func(d directory) error {
			d.volume = withReaders{d.volume, func() error { return p.showReaders(ctx) }}
			return d.takeOver(ctx, used, around)
		})
	}
	switch history := volume.RecordOf(pv, claim); {
	case p.restoredWhileDown(history): // it counts as changed, even if it has what it had at the release
		r.Volume = ""
	case !used && history.Epoch().Number != r.Epoch:
		r.Files = "" // a failover since the release may have taken back writes that the directory has
	}
	return p.directory(func(d directory) error { return d.importAhead(ctx, used, around) })
}

// restoredWhileDown tells whether the volume was restored since the folder became an ordinary one. It then wins over
// the folder's changes, which may be the very reason for the restore.
func (w *worker) restoredWhileDown(history lifecycle.Record) bool {
	return w.record.Phase == ordinary && history.RestoredSince(w.record.Epoch)
}

// end forgets a folder that is an ordinary one. claim may be nil.
func (w *worker) end(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	err := w.unstage()
	if err == nil && claim != nil {
		err = w.unlink(ctx, claim, w.cfg.Self)
	}
	if err == nil {
		err = os.Remove(w.record.file)
	}
	if w.ended = err == nil; w.ended {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.workers, w.record.key())
	}
	return err
}

// remount is for a folder that is attached: after a reboot, the keeper's death or somebody's umount. A single file is
// mounted only if it is sealed.
func (w *worker) remount() error {
	r, m, moved := w.record, w.mount(), w.follow()
	if w.mounted = false; r.Phase != covered || !r.needsSeal() {
		return moved
	} else if r.isMoving() {
		return errors.Join(moved, m.seal())
	} else if !r.File {
		return errors.Join(moved, w.directory(directory.show))
	}
	points, err := m.points()
	if w.mounted = points[r.Path] != nil; w.mounted {
		err = m.bind()
	}
	return errors.Join(moved, err)
}

func (w *worker) directory(do func(directory) error) error {
	return at(w.record, func(p place) error { return do(directory{p, program(w.cfg.Program), w.mount()}) })
}

func (w *worker) keeper() *keeper {
	if w.record.File {
		return w.files
	}
	return w.directories
}

func (w *worker) unstage() error {
	w.unwatch()
	return w.keeper().unmount(w.mount().dir())
}

func (w *worker) mount() mount {
	m := mount{record: w.record, machine: w.cfg.Machine}
	m.stage = func() error {
		job, err := w.job(m.record.Entry, m.dir())
		if err != nil {
			return err
		}
		if job.Peer = w.cfg.Self; m.record.File {
			job.File = compose.ClaimedFile
		}
		return w.keeper().mount(job)
	}
	if !w.record.File {
		m.show, m.hide = w.showDirectly, func() error { return w.cfg.Binder.Hide(w.record.Entry) }
	}
	return m
}

// job mounts an entry's claim on dir.
func (m *Manager) job(e folder.Entry, dir string) (mountwire.Job, error) {
	access, err := clientcmd.BuildConfigFromFlags("", m.cfg.Kubeconfig)
	if err != nil {
		return mountwire.Job{}, fmt.Errorf("read the credentials for its mount: %w", err)
	}
	job := mountwire.Job{
		Servers: []string{access.Host}, ServerName: access.ServerName, CA: access.CAData, Cert: access.CertData, Key: access.KeyData,
		Route: adminwire.Prefix + "mounts/" + e.Namespace + "/" + e.Claim, Source: e.Source(), Dir: dir, AllowOther: true,
	}
	for _, other := range m.cfg.Members() {
		if !other.Self && !other.Witness && other.APIAddr() != "" {
			job.Servers = append(job.Servers, "https://"+other.APIAddr())
		}
	}
	return job, nil
}
