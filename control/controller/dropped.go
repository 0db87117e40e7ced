package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/dropped"
	workloadhealth "github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// noteDeletion records whether an update has deleted a volume's claim, if that is gone or going.
func (p *provisioner) noteDeletion(ctx context.Context, pv *corev1.PersistentVolume) error {
	ref := pv.Spec.ClaimRef
	if ref == nil || volume.Home(pv) == "" || pv.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
		return nil
	}
	claim, err := p.claims.PersistentVolumeClaims(ref.Namespace).Get(ref.Name)
	if err == nil && claim.UID == ref.UID && claim.DeletionTimestamp == nil && pv.Status.Phase != corev1.VolumeReleased {
		return nil
	}
	all, err := dropped.Read(ctx, p.client, ref.Namespace)
	was := all[ref.Name]
	if err != nil || was.UID == ref.UID || pv.DeletionTimestamp != nil && was.Volume != pv.Name {
		return err
	}
	switch users, err := p.usersIn(ctx, ref.Namespace); {
	case err != nil:
		return err
	case users.dropped(ref.Namespace, ref.Name):
		all[ref.Name] = dropped.Claim{UID: ref.UID, Volume: pv.Name, Peer: volume.Home(pv), At: metav1.Now()}
	case was.Volume == "":
		return nil
	default:
		delete(all, ref.Name)
	}
	if err := all.Write(ctx, p.client, ref.Namespace); !apierrors.IsNotFound(err) {
		return err
	}
	return nil
}

// giveBack gives a claim the kept data of its namesake that an update has deleted, in place of an empty volume.
// It tells whether the claim has got that, or waits for it.
func (p *provisioner) giveBack(ctx context.Context, claim *corev1.PersistentVolumeClaim, class *storagev1.StorageClass,
	empty *corev1.PersistentVolume) (bool, error) {
	all, err := dropped.Read(ctx, p.client, claim.Namespace)
	was, is := all[claim.Name]
	if !is || p.cfg.Kept == nil {
		return false, err
	}
	wait := func() (bool, error) {
		p.refuse(claim, fmt.Errorf("an update has deleted the claim, which waits for its data on %s. To begin empty instead: "+
			"`rookery annotate namespace %s %s-`", was.Peer, claim.Namespace, dropped.Annotation))
		p.retry.Reset(tick)
		return true, nil
	}
	switch old, err := p.client.CoreV1().PersistentVolumes().Get(ctx, was.Volume, metav1.GetOptions{}); {
	case apierrors.IsNotFound(err):
	case err != nil || old.Spec.ClaimRef == nil:
		return false, err
	case old.Spec.ClaimRef.UID == was.UID:
		return wait()
	default:
		return old.Spec.ClaimRef.UID == claim.UID, nil
	}
	kept, err := p.cfg.Kept(ctx)
	if err != nil {
		return false, fmt.Errorf("list kept data: %w", err)
	} else if kept.Unasked[was.Peer] != "" {
		return wait()
	}
	i := slices.IndexFunc(kept.Items, func(k inventory.Kept) bool {
		return k.Name == was.Volume && k.Claim == claim.Namespace+"/"+claim.Name && volume.Allows(class, k.Kind)
	})
	if i < 0 {
		p.events.Event(claim, corev1.EventTypeWarning, "DataNotReturned", "An update had deleted the claim. "+
			"It starts empty, since its data is no longer kept, or belongs to another kind of volume: "+
			"see `rookery volumes points`")
		return false, nil
	}
	data, bound := kept.Items[i], claim.DeepCopy()
	bound.Spec.VolumeName = data.Name
	pv := volume.Found{Name: data.Name, Peer: data.Peers[0], Snapshot: data.Snapshot, Local: data.Kind == volume.KindLocal,
		Size: data.Size, Pool: cmp.Or(data.Pool, volume.DefaultPool)}.Volume(bound, class)
	pv.Spec.PersistentVolumeReclaimPolicy = empty.Spec.PersistentVolumeReclaimPolicy
	if _, err = p.client.CoreV1().PersistentVolumes().Create(ctx, pv, metav1.CreateOptions{}); err == nil {
		p.events.Eventf(claim, corev1.EventTypeNormal, "DataReturned",
			"An update had deleted the claim. Its data was restored from what %s had kept as %s", data.Peers[0], data.ID)
	}
	return true, err
}

// claimUsers are what may have use for the claims of a namespace.
type claimUsers struct {
	workloads   []checkpoint.History
	checkpoints []*checkpoint.Checkpoint
	sources     []delivery.Source
}

// usersIn reads from the API: a cache may not have the update yet that has deleted a claim.
func (p *provisioner) usersIn(ctx context.Context, namespace string) (u claimUsers, _ error) {
	admin, err1 := p.checkpoints.connect()
	deployments, err2 := p.client.AppsV1().Deployments(namespace).List(ctx, metav1.ListOptions{})
	sets, err3 := p.client.AppsV1().StatefulSets(namespace).List(ctx, metav1.ListOptions{})
	checkpoints, err4 := p.checkpoints.in(ctx, namespace)
	sources, err5 := p.sources(ctx)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return u, fmt.Errorf("list the workloads of namespace %s: %w", namespace, err)
	}
	var all []checkpoint.Workload
	for _, d := range deployments.Items {
		all = append(all, checkpoint.Workload{Namespace: namespace, Kind: "Deployment", Name: d.Name})
	}
	for _, s := range sets.Items {
		all = append(all, checkpoint.Workload{Namespace: namespace, Kind: "StatefulSet", Name: s.Name})
	}
	for _, w := range all {
		if h, err := admin.checkpoints.History(ctx, w); err != nil {
			return u, err
		} else if h.Object != nil && h.Object.GetDeletionTimestamp() == nil {
			u.workloads = append(u.workloads, h)
		}
	}
	u.checkpoints, u.sources = checkpoints, sources
	return u, nil
}

// dropped tells whether the deletion of a claim is an update's. Who deletes one that a workload still has, or deletes
// the workload too, or scales down outside an update, wants an empty one.
func (u claimUsers) dropped(namespace, claim string) bool {
	is := slices.ContainsFunc(u.sources, func(s delivery.Source) bool {
		return s.Spec.Prune == delivery.PruneAll &&
			slices.ContainsFunc(slices.Concat(s.Status.Retained, s.Status.Pruned), func(i delivery.Item) bool {
				return i.Kind == "PersistentVolumeClaim" && i.Namespace == namespace && i.Name == claim
			})
	})
	updating := slices.ContainsFunc(u.checkpoints, func(cp *checkpoint.Checkpoint) bool {
		return slices.Contains(cp.Spec.Claims, claim) && (cp.Spec.Armed || cp.Watched())
	})
	mounts := func(v checkpoint.Version) bool {
		return slices.Contains(workloadhealth.Claims(&v.Template.Spec), claim)
	}
	for _, h := range u.workloads {
		made, surplus := madeBy(h.Object, claim)
		if mounts(checkpoint.Version{Template: *h.Template}) || made && !surplus {
			return false
		}
		had := slices.ContainsFunc(h.Versions[:min(2, len(h.Versions))], mounts)          // the newest may not be recorded yet
		is = is || surplus && updating || had && h.Object.GetLabels()[projectLabel] == "" // `compose up` deletes no data
	}
	return is
}

// madeBy tells whether a claim is from a template of a StatefulSet, and whether that deletes it as one too many.
func madeBy(workload metav1.Object, claim string) (made, surplus bool) {
	set, is := workload.(*appsv1.StatefulSet)
	if !is {
		return false, false
	}
	for _, t := range set.Spec.VolumeClaimTemplates {
		number, cut := strings.CutPrefix(claim, t.Name+"-"+set.Name+"-")
		if n, err := strconv.Atoi(number); cut && err == nil {
			n -= int(ptr.Deref(set.Spec.Ordinals, appsv1.StatefulSetOrdinals{}).Start)
			policy := set.Spec.PersistentVolumeClaimRetentionPolicy
			deletes := policy != nil && policy.WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType
			return true, deletes && (n < 0 || n >= int(ptr.Deref(set.Spec.Replicas, 1)))
		}
	}
	return false, false
}
