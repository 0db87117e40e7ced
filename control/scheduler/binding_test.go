package scheduler

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/volumebinding"

	"github.com/rundigitalplatform/rookery/volume"
)

var errAffinity = errors.New("the volume's node affinity does not match")

// slowBinder finds a fault when it first looks, after a second.
type slowBinder struct {
	volumebinding.SchedulerVolumeBinder
}

func (slowBinder) BindPodVolumes(ctx context.Context, _ *corev1.Pod, _ *volumebinding.PodVolumes) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Second):
		return errAffinity
	}
}

func TestAPodIsBoundAsSoonAsItsClaimIs(t *testing.T) {
	for home, want := range map[string]error{"h1": nil, "h2": errAffinity} {
		synctest.Test(t, func(t *testing.T) {
			store := func() cache.Indexer { return cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil) }
			claims, volumes, nodes := store(), store(), store()
			claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
				Namespace: "app", Name: "data", Annotations: map[string]string{storagehelpers.AnnBindCompleted: "yes"},
			}}
			pv, err := volume.Provision(claim, volume.Classes()[1], home, nil)
			if err != nil {
				t.Fatal(err)
			}
			claim.Spec.VolumeName = pv.Name
			node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1", Labels: map[string]string{corev1.LabelHostname: "h1"}}}
			if err := errors.Join(nodes.Add(node), volumes.Add(pv), claims.Add(claim.DeepCopy())); err != nil {
				t.Fatal(err)
			}
			claim.Status.Phase = corev1.ClaimBound
			time.AfterFunc(50*time.Millisecond, func() {
				if err := claims.Update(claim); err != nil {
					t.Error(err)
				}
			})
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "app"}, Spec: corev1.PodSpec{NodeName: "h1"}}
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
			pod.Spec.Volumes = []corev1.Volume{{VolumeSource: source}}
			b := binder{slowBinder{}, corelisters.NewPersistentVolumeClaimLister(claims),
				corelisters.NewPersistentVolumeLister(volumes), corelisters.NewNodeLister(nodes)}
			began := time.Now()
			err = b.BindPodVolumes(t.Context(), pod, nil)
			took := time.Since(began)
			if !errors.Is(err, want) || took < 50*time.Millisecond || want == nil && took > 100*time.Millisecond {
				t.Errorf("with the volume on %s: %v after %s", home, err, took)
			}
		})
	}
}

// versionedBinder can update only version 2 of a claim.
type versionedBinder struct{ slowBinder }

func (versionedBinder) BindPodVolumes(_ context.Context, _ *corev1.Pod, volumes *volumebinding.PodVolumes) error {
	if claim := volumes.DynamicProvisions[0].PVC; claim.ResourceVersion != "2" {
		return apierrors.NewConflict(corev1.Resource("persistentvolumeclaims"), claim.Name, errors.New("it was modified"))
	}
	return nil
}

func TestPodsShareANewClaim(t *testing.T) {
	for selected, conflict := range map[string]bool{"h1": false, "h2": true} {
		synctest.Test(t, func(t *testing.T) {
			store := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
			old := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "data"}}
			now := old.DeepCopy()
			now.ResourceVersion, now.Annotations = "2", map[string]string{storagehelpers.AnnSelectedNode: selected}
			if err := store.Add(now); err != nil {
				t.Fatal(err)
			}
			b := binder{versionedBinder{}, corelisters.NewPersistentVolumeClaimLister(store), nil, corelisters.NewNodeLister(store)}
			err := b.BindPodVolumes(t.Context(), &corev1.Pod{Spec: corev1.PodSpec{NodeName: "h1"}},
				&volumebinding.PodVolumes{DynamicProvisions: []*volumebinding.DynamicProvision{{PVC: old}}})
			if (err != nil) != conflict {
				t.Errorf("a pod on h1, after another one has selected %s: %v", selected, err)
			}
		})
	}
}
