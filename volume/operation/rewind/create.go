package rewind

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
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// createdFor tells whether an earlier try has created a claim, or the claim lacks only its PersistentVolume.
func createdFor(claim *v1.PersistentVolumeClaim, data inventory.Kept) bool {
	return claim.Annotations[volume.KeptAnnotation] == data.Name || claim.Spec.VolumeName == data.Name
}

// waitsFor reports whether a claim has no volume yet, and has the name of the claim whose retained data this is.
func waitsFor(claim *v1.PersistentVolumeClaim, data inventory.Kept) bool {
	return data.ID != "" && data.Claim == claim.Namespace+"/"+claim.Name &&
		claim.Spec.VolumeName == "" && claim.Spec.StorageClassName != nil && claim.DeletionTimestamp == nil
}

// clones tells whether the data stays when a new claim gets it. Who looks at data under another name may want to go back
// to it afterwards.
func (item Item) clones() bool {
	data := item.From
	return data.Kind == KindSnapshot || data.Claim != item.Claim && data.Kind != volume.KindLocal && data.Snapshot != "" &&
		slices.Contains([]string{lifecycle.Diverged, lifecycle.Unsynced, lifecycle.Replaced, lifecycle.Deleted}, data.Reason)
}

// holder is the peer on which a new claim gets the item's data. Any that has a snapshot can give it.
func (r Restorer) holder(item Item) string {
	if data := item.From; data.Kind == KindSnapshot && data.ID == "" {
		return data.Peers[max(slices.IndexFunc(data.Peers, r.Alive), 0)]
	}
	return item.From.Peers[0]
}

// createTime is how long a new claim may take to get its data, which is not copied for that.
const createTime = 2 * time.Minute

// Create makes the claim that kept data names, and returns when that has the data. It replaces no claim's data, and
// can be repeated.
func (v Volumes) Create(ctx context.Context, data inventory.Kept) error {
	return Restorer{Volumes: v}.create(ctx, Item{Target: Target{From: data}, Claim: data.Claim})
}

// create makes a claim, and then the PersistentVolume whose data is there already.
func (r Restorer) create(ctx context.Context, item Item) error {
	ctx, cancel := context.WithTimeout(ctx, createTime)
	defer cancel()
	data := item.From
	found := volume.Found{
		Name: data.Name, Peer: r.holder(item), Snapshot: data.Snapshot, Manifest: data.Manifest,
		Retain: data.Reason == lifecycle.Retained, Local: data.Kind == volume.KindLocal,
		Size: cmp.Or(data.Size, max(2*data.Bytes, 1<<30)), Pool: cmp.Or(data.Pool, volume.DefaultPool),
	}
	if item.clones() {
		found.Clone, found.Retain = "pvc-"+string(uuid.NewUUID()), false
	}
	claim, err := r.createClaim(ctx, item, found)
	if err != nil {
		return err
	}
	class, err := r.API.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		class, err = nil, nil
	}
	if err == nil {
		_, err = r.API.CoreV1().PersistentVolumes().Create(ctx, found.Volume(claim, class), metav1.CreateOptions{})
	}
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("%w. The data is still kept: run the command again", err)
	}
	return r.awaitData(ctx, claim)
}

func (r Restorer) createClaim(ctx context.Context, item Item, found volume.Found) (*v1.PersistentVolumeClaim, error) {
	namespace, name := claimref.Split(item.Claim, "")
	claim, err := found.Claim(namespace, name)
	if err != nil {
		return nil, err
	}
	if metav1.SetMetaDataAnnotation(&claim.ObjectMeta, volume.KeptAnnotation, found.Name); item.From.Claim != item.Claim {
		claim.Labels = nil // they are those of another claim, by which its owner finds it
	}
	if item.From.Kind == KindSnapshot && item.From.Size == 0 {
		claim.Annotations[volume.SizeLimitAnnotation] = volume.NoSizeLimit
	}
	core := r.API.CoreV1()
	if owner, source, known := strings.Cut(item.From.Claim, "/"); known { // in the same pool they share their blocks
		was, err := core.PersistentVolumeClaims(owner).Get(ctx, source, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		} else if key := volume.PreferredPoolAnnotation; err == nil && was.Annotations[key] != "" {
			metav1.SetMetaDataAnnotation(&claim.ObjectMeta, key, was.Annotations[key])
		}
	}
	if _, err = core.Namespaces().Get(ctx, namespace, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		missing := &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
		_, err = core.Namespaces().Create(ctx, missing, metav1.CreateOptions{})
	}
	if err != nil {
		return nil, err
	}
	there, err := core.PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return core.PersistentVolumeClaims(namespace).Create(ctx, claim, metav1.CreateOptions{})
	case err == nil && waitsFor(there, item.From):
		there.Spec.VolumeName = claim.Spec.VolumeName
		delete(there.Annotations, volume.FormerDataAnnotation)
		return core.PersistentVolumeClaims(namespace).Update(ctx, there, metav1.UpdateOptions{})
	case err == nil && (!createdFor(there, item.From) || there.Spec.VolumeName == "" || there.Spec.StorageClassName == nil):
		return nil, errors.New("a claim of that name was created meanwhile, and is left as it is: run the command again")
	}
	return there, err
}

// awaitData returns when a new claim is bound to a volume that has its data.
func (r Restorer) awaitData(ctx context.Context, claim *v1.PersistentVolumeClaim) error {
	for {
		bound, err1 := claims.Bound(ctx, r.API, claim.Namespace, claim.Name)
		pv, err2 := r.API.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
		if err := cmp.Or(err1, err2); err != nil || bound && volume.RecordOf(pv, nil).Made {
			return err
		}
		if claims.Pause(ctx, claims.Poll) != nil {
			return fmt.Errorf("it has not got its data from %s: `rookery status` says why. Wait for that peer, "+
				"or delete the new claim", volume.Home(pv))
		}
	}
}
