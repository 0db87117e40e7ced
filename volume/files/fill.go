package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// fills are the volumes into which an archive is being unpacked: pods do not get them meanwhile.
type fills struct {
	mu     sync.Mutex
	claims map[string]bool // NAMESPACE/NAME
	// opening has those of them whose files have yet to be given.
	opening sync.Map

	movesBegun, movesEnded atomic.Uint64 // of staged files into their place
}

// begin has [fills.busy] say so until done is called. It is false if that is so already.
func (f *fills) begin(claim string) (done func(), ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.claims[claim] {
		return nil, false
	}
	if f.claims == nil {
		f.claims = map[string]bool{}
	}
	f.claims[claim] = true
	return sync.OnceFunc(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.claims, claim)
	}), true
}

func (f *fills) busy(claim string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.claims[claim]
}

// Filling names the claims, as NAMESPACE/NAME, into whose volumes an archive is being unpacked.
func (v *Volumes) Filling() []string {
	v.fills.mu.Lock()
	defer v.fills.mu.Unlock()
	return slices.Collect(maps.Keys(v.fills.claims))
}

// Opening tells whether a claim of [Volumes.Filling] still waits for its files.
func (v *Volumes) Opening(claim string) bool {
	_, is := v.fills.opening.Load(claim)
	return is
}

// openToFill returns a path that is not outdated once the fill counts as having it.
func (v *Volumes) openToFill(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	for {
		v.fills.opening.Store(claimOf(pv), nil)
		path, err := v.open(ctx, pv)
		if v.fills.opening.Delete(claimOf(pv)); err != nil || !v.Outdated(volume.Name(pv), path) {
			return path, err
		}
	}
}

// Fill unpacks an archive into an empty volume whose home this is. It is whole then, or empty again. If it
// fails while a pod waits, or this peer dies meanwhile, nobody gets the volume until another call has succeeded.
func (v *Volumes) Fill(ctx context.Context, name string, r io.Reader) error {
	pv, err := v.cfg.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	release, err := v.Use(pv)
	if err != nil {
		return err
	}
	defer release()
	done, ok := v.fills.begin(claimOf(pv))
	if !ok {
		return errors.New("another archive is being unpacked into it")
	}
	defer done()
	if pv.Annotations[volume.AwaitsAnnotation] != "" {
		return v.fillAwaiting(ctx, pv, func(dir string) error {
			if volume.Kind(pv) == volume.KindLocal && !volume.AwaitsImport(pv) { // a pool keeps its own reserve
				r = system.WhileSpare(r, dir)
			}
			return unpack(ctx, r, dir)
		})
	}
	path, err := v.openToFill(ctx, pv)
	if err != nil {
		return err
	}
	// Pods may wait for the volume of an unfinished import: none has got it.
	if err := settle(path); !errors.Is(err, errUnfinished) {
		if err := cmp.Or(err, v.unused(pv)); err != nil {
			return err
		}
	}
	if err := archive.Stage(ctx, r, path, func() bool { return v.podMayWait(ctx, pv) }); err != nil {
		return explainQuota(err)
	}
	moved := v.Moving()
	err = settle(path)
	if moved(); err != nil {
		return err
	}
	done()
	v.cfg.Agent.VolumeChanged(pv)
	return nil
}

// FillWith has write put the files into the empty directory of a volume that awaits them here. As with [Volumes.Fill],
// nobody gets a part of them.
func (v *Volumes) FillWith(ctx context.Context, name string, write func(dir string) error) error {
	pv, err := v.cfg.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if pv.Annotations[volume.AwaitsAnnotation] == "" {
		return errors.New("the volume is not waiting for an import, and its files are never overwritten")
	}
	release, err := v.Use(pv)
	if err != nil {
		return err
	}
	defer release()
	done, ok := v.fills.begin(claimOf(pv))
	if !ok {
		return errors.New("it is being filled already")
	}
	defer done()
	return v.fillAwaiting(ctx, pv, write)
}

// Moving is called before staged files are moved into their place in a volume, and done after that: see [Volumes.Guard].
func (v *Volumes) Moving() (done func()) {
	v.fills.movesBegun.Add(1)
	return func() { v.fills.movesEnded.Add(1) }
}

// Guard extends the Freeze of a store that copies a snapshot file by file: thaw fails if an import has moved its files
// into place meanwhile, because the copy may have missed some.
func (v *Volumes) Guard(freeze shelf.Freeze) shelf.Freeze {
	return func(ctx context.Context, name string) (func() error, bool, error) {
		ended := v.fills.movesEnded.Load()
		thaw, any, err := freeze(ctx, name)
		if err != nil {
			return nil, false, err
		}
		return func() error {
			if v.fills.movesBegun.Load() != ended {
				return errors.Join(thaw(), errors.New("an import has ended meanwhile: the next snapshot will be whole"))
			}
			return thaw()
		}, any, nil
	}
}

// podMayWait is false only if it is known that no pod of any peer wants a volume. ctx may have ended.
func (v *Volumes) podMayWait(ctx context.Context, pv *v1.PersistentVolume) bool {
	ref := pv.Spec.ClaimRef
	if ref == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
	defer cancel()
	pods, err := claims.Pods(ctx, v.cfg.Client, ref.Namespace, ref.Name)
	return err != nil || len(pods) > 0
}

// unused is an error if a pod of this peer uses a volume.
func (v *Volumes) unused(pv *v1.PersistentVolume) error {
	if ref := pv.Spec.ClaimRef; ref != nil {
		if pod := v.cfg.Agent.User(ref.Namespace, ref.Name); pod != "" {
			return fmt.Errorf("pod %s uses the volume: scale its owner to 0 first", pod)
		}
	}
	return nil
}

// settle says why nobody may have the files in a directory, after completing an import that lacked only its last step.
func settle(dir string) error {
	err := archive.Settle(dir)
	if errors.Is(err, archive.ErrUnfinished) {
		return errUnfinished
	}
	return explainQuota(err)
}

func explainQuota(err error) error {
	if errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: the files do not fit the claim; raise its size, or import them into a larger one", err)
	}
	return err
}
