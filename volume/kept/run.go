package kept

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/internal/claims"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Run carries the plan out, and returns when the claims have the data.
func (r *Restore) Run(ctx context.Context) error {
	for _, t := range r.anew {
		if err := r.create(ctx, t); err != nil {
			return fmt.Errorf("create claim %s/%s: %w", t.namespace, t.claim, err)
		}
		fmt.Fprintf(r.Out, "Claim %s/%s has the data now, on %s.\n", t.namespace, t.claim, t.Peers[0])
	}
	if len(r.inPlace) == 0 {
		return nil
	}
	sources := map[string]string{}
	var together []string
	for _, t := range r.inPlace {
		together = append(together, volume.Name(t.volume))
	}
	for _, t := range r.inPlace {
		from := lifecycle.Source{Peer: t.Peers[0], Name: t.Name, Snapshot: t.Snapshot, With: strings.Join(together, ",")}
		sources[t.volume.Name] = volume.RestoreWord(from)
	}
	err := claims.Order(ctx, r.API, volume.RestoreAnnotation, sources, r.admit, func() (err error) {
		for i := 0; err == nil && i < len(r.pods); i++ {
			err = claims.Evict(ctx, r.API, r.Out, &r.pods[i])
		}
		return err
	})
	if errors.As(err, new(refusal)) {
		return err
	}
	if err == nil {
		err = r.confirm(ctx)
	}
	if err == nil && r.whole {
		err = r.forget(ctx)
	}
	if errors.Is(ctx.Err(), context.Canceled) && err != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return fmt.Errorf("restore: %w. %s", err, r.outcome(ctx))
	}
	for _, t := range r.inPlace {
		fmt.Fprintf(r.Out, "Claim %s/%s goes on from the kept data.\n", t.namespace, t.claim)
	}
	return nil
}

// refusal is why a restore was not ordered. What happens to the volume then is another's doing.
type refusal struct{ error }

// admit refuses a volume that somebody else works on, or has restored since the plan was made.
func (r *Restore) admit(pv *v1.PersistentVolume) error {
	if err := volume.Busy(pv, ""); err != nil {
		return refusal{err}
	}
	for _, t := range r.inPlace {
		if t.volume.Name == pv.Name && t.lastRestore(pv).Source != "" {
			return refusal{fmt.Errorf("another restore has replaced the data of claim %s/%s meanwhile: "+
				"look at `rookery volumes kept` again", t.namespace, t.claim)}
		}
	}
	return nil
}

// lastRestore is the newest epoch that a restore has begun since the plan was made; zero: there is none.
func (t target) lastRestore(pv *v1.PersistentVolume) lifecycle.Epoch {
	planned := volume.RecordOf(t.volume, nil)
	for _, e := range slices.Backward(volume.RecordOf(pv, nil).History) {
		if e.Source != "" && e.Number > planned.Epoch().Number {
			return e
		}
	}
	return lifecycle.Epoch{}
}

// confirm is an error unless all volumes go on from this restore's data. An order also ends when somebody removes or
// overwrites it, and then the kept data must not be discarded.
func (r *Restore) confirm(ctx context.Context) error {
	for _, t := range r.inPlace {
		pv, err := r.API.CoreV1().PersistentVolumes().Get(ctx, t.volume.Name, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the volume of claim %s/%s: %w", t.namespace, t.claim, err)
		}
		if t.lastRestore(pv).Source != t.Name {
			return fmt.Errorf("it was cancelled for claim %s/%s, or another restore has taken its place; "+
				"the data is still kept as %s", t.namespace, t.claim, t.ID)
		}
	}
	return nil
}

// outcome says what has become of the claims that were to be restored in place, after a failure.
func (r *Restore) outcome(ctx context.Context) string {
	const unknown = "It may have happened, or still happen: `rookery status` says how the volume is"
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claims.UndoTime)
	defer cancel()
	unchanged, restored := 0, 0
	for _, t := range r.inPlace {
		pv, err := r.API.CoreV1().PersistentVolumes().Get(ctx, t.volume.Name, metav1.GetOptions{})
		if err != nil {
			return fmt.Sprintf("%s (%v)", unknown, err)
		}
		switch {
		case volume.RecordOf(pv, nil).Restore.Name == t.Name:
		case t.lastRestore(pv).Source == t.Name:
			restored++
		default:
			unchanged++
		}
	}
	switch len(r.inPlace) {
	case unchanged:
		return "No claim's data was replaced by this restore"
	case restored:
		return "The restore has begun and goes on by itself: do not repeat it; `rookery status` says how the volume is"
	}
	return unknown
}

// forget deletes the kept data that volumes have now. Its peer refuses that until they have.
func (r *Restore) forget(ctx context.Context) error {
	if len(r.anew) > 0 {
		return nil // their data has that ID too, until its peer has heard of them
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := r.Peers.Discard(ctx, r.inPlace[0].ID)
		if err == nil {
			return nil
		}
		if claims.Pause(ctx, 500*time.Millisecond) != nil {
			return fmt.Errorf("%s has not confirmed that the volume has the data (%w)", r.inPlace[0].Peers[0], err)
		}
	}
}

// create makes a claim, and then the PersistentVolume whose data is there already.
func (r *Restore) create(ctx context.Context, t target) error {
	found := volume.Found{
		Name: t.Name, Peer: t.Peers[0], Snapshot: t.Snapshot, Manifest: t.Manifest, Retain: t.Reason == lifecycle.Retained,
		Local: t.Kind == volume.KindLocal, Size: cmp.Or(t.Size, max(2*t.Bytes, 1<<30)),
	}
	renamed := t.Claim != t.namespace+"/"+t.claim
	// Who looks at changes under another name may want to go back to them afterwards.
	if t.Kind == "snapshot" || renamed && (t.Reason == lifecycle.Diverged || t.Reason == lifecycle.Replaced) {
		found.Clone, found.Retain = "pvc-"+string(uuid.NewUUID()), false
	}
	claim, err := found.Claim(t.namespace, t.claim)
	if err != nil {
		return err
	}
	if metav1.SetMetaDataAnnotation(&claim.ObjectMeta, keptAnnotation, t.Name); renamed {
		claim.Labels = nil // they are those of another claim, by which its owner finds it
	}
	core := r.API.CoreV1()
	if _, err = core.Namespaces().Get(ctx, t.namespace, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		namespace := &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: t.namespace}}
		_, err = core.Namespaces().Create(ctx, namespace, metav1.CreateOptions{})
	}
	if err != nil {
		return err
	}
	claim, err = core.PersistentVolumeClaims(t.namespace).Create(ctx, claim, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		claim, err = core.PersistentVolumeClaims(t.namespace).Get(ctx, t.claim, metav1.GetOptions{})
	}
	if err != nil {
		return err
	}
	class, err := r.API.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		class, err = nil, nil
	}
	if err != nil {
		return err
	}
	if _, err = core.PersistentVolumes().Create(ctx, found.Volume(claim, class), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("%w. The data is kept still: run the command again", err)
	}
	return r.awaitBinding(ctx, t)
}

// awaitBinding returns when a new claim is bound. The binder would look at it again only after some seconds, so it
// is changed.
func (r *Restore) awaitBinding(ctx context.Context, t target) error {
	all := r.API.CoreV1().PersistentVolumeClaims(t.namespace)
	for {
		now := time.Now().UTC().Format(time.RFC3339)
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"rookery.io/restored-at":%q}}}`, now)
		claim, err := all.Patch(ctx, t.claim, types.MergePatchType, patch, metav1.PatchOptions{})
		if err != nil || claim.Status.Phase == v1.ClaimBound {
			return err
		}
		if err := claims.Pause(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("it is not bound to its volume yet: %w", err)
		}
	}
}
