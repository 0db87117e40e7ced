package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

// binding gathers the [bindFacts] of one folder, and takes the steps that [decideBind] returns.
type binding struct {
	*Binder
	claim    folder.Entry // without a path
	anchor   atomic.Pointer[bindmount.Anchor]
	failure  atomic.Pointer[error]   // of the last step
	request  atomic.Pointer[request] // nil: no operation is under way that has asked for the files
	cleared  atomic.Bool             // the folder's mount was taken away, since the volume becomes synchronous
	occupied atomic.Bool             // that has failed

	busy           sync.Mutex // guards the rest
	path           string     // "": the folder is not attached
	changed        func()     // may be nil
	shown, exposed bool       // the folder is known to have the mount; it or a copy may have it
	vacated        bool       // it was taken away for the request, and stays away
	replaced       bool       // the anchor has other files than the store
	unsupported    bool       // by the volume's pool or the kernel
	last           bindStep
	failures       int // of that, in a row
	blocked, retry time.Time
	signalled      map[int]unix.Signal // by process
}

var errPods = errors.New("a pod still has its volume")

// name is the claim's, as NAMESPACE/NAME.
func (b *binding) name() string { return b.claim.Namespace + "/" + b.claim.Claim }

// shownName is how a message names the claim.
func (b *binding) shownName() string {
	if claim, _ := b.objects(); claim != nil {
		return alias.Name(claim)
	}
	return b.name()
}

// objects are nil if they are gone. So is a volume that is not replicated, or not the claim's.
func (b *binding) objects() (*v1.PersistentVolumeClaim, *v1.PersistentVolume) {
	claim, err := b.server.cfg.Claims.PersistentVolumeClaims(b.claim.Namespace).Get(b.claim.Claim)
	if err != nil { // a cache has no other errors
		return nil, nil
	}
	pv, err := b.server.cfg.Volumes.Get(claim.Spec.VolumeName)
	if err != nil || volume.Kind(pv) != volume.KindReplicated || pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID != claim.UID {
		return claim, nil
	}
	return claim, pv
}

func (b *binding) facts() bindFacts {
	f := bindFacts{anchored: b.anchor.Load() != nil, exposed: b.exposed}
	f.departing, f.powersOff = b.departure()
	f.planned = b.isRequested()
	if b.path == "" && !f.anchored {
		return f
	}
	f.files, f.pods = b.standing()
	b.vacated = b.vacated && f.planned && f.files <= current
	f.planned = f.planned || f.files == needed && b.locked(b.name())
	b.unsupported = b.unsupported && f.files == current // it may come back in another pool
	if a := b.anchor.Load(); a != nil {
		synchronous := b.server.cfg.Copier.WantsJournal(a.Volume)
		b.cleared.Store(b.cleared.Load() && synchronous)
		f.bypasses, f.detours = synchronous && a.Journal == "" && !b.cleared.Load(), !synchronous && a.Journal != ""
	}
	b.occupied.Store(b.occupied.Load() && f.bypasses)
	claim, _ := b.objects()
	f.wanted = b.path != "" && !b.shown && !b.vacated && !b.cleared.Load() && !b.unsupported &&
		claim != nil && folder.StatusOf(claim).Peer == b.server.cfg.Self
	if !b.blocked.IsZero() {
		f.blocked = time.Since(b.blocked)
	}
	return f
}

func (b *binding) standing() (_ standing, pods bool) {
	cfg, name := &b.server.cfg, ""
	if !cfg.Copier.Synced() { // which waits for the caches too
		return unknown, true
	}
	_, pv := b.objects()
	if a := b.anchor.Load(); a != nil {
		name = a.Volume
		b.replaced = b.replaced || a.Journal != "" && cfg.Copier.Outdated(name, a.Journal) // its process has died
	} else if pv != nil && volume.Home(pv) == cfg.Self {
		name = volume.Name(pv)
	} else {
		return outdated, false
	}
	whole, awaited, pods := cfg.Copier.Standing(name)
	switch gone := pv == nil || volume.Name(pv) != name; {
	case b.replaced, !gone && !whole && volume.Home(pv) == cfg.Self:
		return lost, pods
	case gone, !whole:
		return outdated, pods
	}
	done, changesPool := cfg.Files.Use(pv)
	if changesPool == nil {
		done()
	}
	if awaited || changesPool != nil || cfg.Files.Withheld(pv) != nil {
		return needed, pods
	}
	return current, pods
}

// step takes one, unless the same has only just failed.
func (b *binding) step(ctx context.Context) {
	var err error
	f := b.facts()
	what, next, exposed := "holds up its volume", decideBind(f), b.exposed
	if next != b.last {
		b.last, b.failures = next, 0
	} else if time.Now().Before(b.retry) {
		return
	}
	switch next {
	case stepBind:
		what, err, b.blocked = "is slow, because its volume cannot be mounted directly", b.bind(ctx), time.Time{}
	case stepHide:
		what, err = "shows outdated files", b.hide()
	case stepClear:
		what, err = "keeps its volume from becoming synchronous", b.clear()
		if b.occupied.Swap(err != nil) != (err != nil) {
			b.server.cfg.Copier.Changed()
		}
	case stepRecall, stepDetach, stepTerminate, stepKill:
		err = b.recall(ctx, func(a *bindmount.Anchor) (bool, error) { return false, b.evict(a, next, f.files) })
		b.blocked = cmp.Or(b.blocked, time.Now())
	}
	if err != nil {
		err, b.retry = fmt.Errorf("%s: %w", what, err), time.Now().Add(backoff.Delay(b.failures, look, 2*time.Second))
		b.failures++
	}
	if b.note(err); b.exposed != exposed && b.changed != nil {
		b.changed()
	}
}

// note records how a step has ended.
func (b *binding) note(err error) {
	if err == nil {
		b.blocked, b.signalled, b.last = time.Time{}, nil, stepRest
		b.failure.Store(nil)
	} else {
		b.failure.Store(&err)
	}
}

// bind is admitted as a session is, and has the anchor before that admission ends.
func (b *binding) bind(ctx context.Context) (err error) {
	_, pv := b.objects()
	if pv == nil {
		return nil
	}
	var g grant
	defer func() { err = errors.Join(err, g.release()) }()
	if err := b.server.openClaim(ctx, pv, &g); err != nil {
		return err
	}
	a := b.anchor.Load()
	if a == nil {
		a, err = b.table.Anchor(b.runDir, b.claim.Key(), volume.Name(pv), g.dir)
		if b.unsupported = errors.Is(err, errors.ErrUnsupported); b.unsupported {
			return nil
		} else if err != nil {
			return err
		}
		b.anchor.Store(a)
		b.server.cfg.Lease().Wanted() // so that the guard learns of it
	}
	if same, err := b.table.Is(a, g.dir); err != nil || !same {
		b.replaced = err == nil
		return err
	}
	err = b.table.Show(a, b.path, b.claim.Source())
	b.shown, b.exposed = err == nil, true
	return err
}

func (b *binding) hide() error {
	if b.shown = false; !b.exposed {
		return nil
	}
	err := b.table.Hide(b.anchor.Load())
	b.exposed = err != nil
	return err
}

// clear leaves the files to the pods alone, which can then be restarted without a wait for another program.
func (b *binding) clear() error {
	a := b.anchor.Load().WithoutPods()
	if err := b.table.CheckUnused(a); err != nil {
		return err
	}
	b.shown = false
	if err := b.table.Recall(a); err != nil {
		return err
	}
	b.exposed = false
	b.cleared.Store(true)
	b.server.cfg.Copier.Changed()
	return nil
}

// recall calls revoke while no pod has the volume or gets it, and then lets the volume go unless it is still being read.
func (b *binding) recall(ctx context.Context, revoke func(*bindmount.Anchor) (read bool, err error)) error {
	a, copier := b.anchor.Load(), b.server.cfg.Copier
	if a == nil {
		return nil
	}
	return copier.Exclusively(ctx, a.Volume, func() error {
		if _, _, pods := copier.Standing(a.Volume); pods {
			return errPods
		}
		b.shown = false
		if read, err := revoke(a); err != nil || read {
			return err
		}
		b.exposed, b.replaced = false, false
		b.cleared.Store(false)
		b.anchor.Store(nil)
		return b.table.Remove(a)
	})
}

// evict takes the mounts away, or signals the programs that prevent it, as far as the step allows.
func (b *binding) evict(a *bindmount.Anchor, step bindStep, files standing) (failed error) {
	if step == stepRecall || files == lost {
		failed = b.table.Recall(a)
	} else {
		_, failed = b.table.EndWrites(a)
	}
	users, _ := errors.AsType[bindmount.InUse](failed)
	signal := map[bindStep]unix.Signal{stepTerminate: unix.SIGTERM, stepKill: unix.SIGKILL}[step]
	if b.signalled == nil {
		b.signalled = map[int]unix.Signal{}
	}
	for _, u := range users {
		if signal == 0 || u.PID == 1 || b.signalled[u.PID] == signal {
			continue
		}
		if err := b.table.Signal(u.PID, signal); err != nil && err != unix.ESRCH {
			failed = errors.Join(failed, fmt.Errorf("end %s: %w", u.Name, err))
			continue
		}
		b.signalled[u.PID] = signal
		b.server.cfg.Log.Warn("a program is ended, because the files that it has open in a live folder are being replaced",
			"program", u.Name, "pid", u.PID, "signal", unix.SignalName(signal), "path", b.path)
		if claim, _ := b.objects(); claim != nil {
			b.events.Eventf(claim, v1.EventTypeWarning, "FolderInUse", "%s (%d) on %s was sent %s: it had files of the folder "+
				"open when the volume failed over or the machine shut down. Start it again",
				u.Name, u.PID, b.server.cfg.Self, unix.SignalName(signal))
		}
	}
	return failed
}
