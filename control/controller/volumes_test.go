package controller_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/keeper"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
)

// keepers play the part of the peers that have volumes, and return where each has them.
func (c *cluster) keepers() map[string]*directory.Store {
	stores, core := map[string]*directory.Store{}, c.server.Informers().Core().V1()
	ctx, cancel := context.WithCancel(context.Background())
	c.t.Cleanup(cancel)
	for _, name := range []string{"a", "b", "c"} {
		stores[name] = directory.New(filepath.Join(c.t.TempDir(), name))
		k := keeper.New(keeper.Config{Peer: name, Store: func(*corev1.PersistentVolume) (volume.Store, error) { return stores[name], nil }, Begin: func(context.Context, *corev1.PersistentVolume) error { return nil }, Client: c.admin, Volumes: core.PersistentVolumes(), Claims: core.PersistentVolumeClaims(), Log: c.logger})
		go func() {
			if err := k.Run(ctx); err != nil {
				c.t.Error(err)
			}
		}()
	}
	c.server.StartInformers()
	return stores
}

// TestVolumes walks a claim through its life: it waits for a pod, gets a volume where that is, grows,
// outlives the pod, and takes its files with it.
func TestVolumes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx, stores := t.Context(), c.keepers()
	defer c.term()()
	claims, pvs := c.admin.CoreV1().PersistentVolumeClaims("default"), c.admin.CoreV1().PersistentVolumes()

	size := corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}}
	c.eventually("default class", func() bool {
		_, err := c.admin.StorageV1().StorageClasses().Get(ctx, "replicated", metav1.GetOptions{})
		return err == nil
	})
	var claim *corev1.PersistentVolumeClaim
	c.eventually("a claim gets the default class", func() bool { // once admission has heard of it
		var err error
		claim, err = claims.Create(ctx, &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{GenerateName: "data-"}, Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, Resources: size},
		}, metav1.CreateOptions{})
		must(t, err)
		return claim.Spec.StorageClassName != nil && *claim.Spec.StorageClassName == "replicated"
	})
	name := claim.Name
	c.eventually("an event says what the claim waits for", func() bool { return c.event(name, "WaitForFirstConsumer") })

	use := func(pod string, v corev1.VolumeSource) {
		_, err := c.admin.CoreV1().Pods("default").Create(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: pod}, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "main", Image: "example/db", VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}}},
			Volumes:    []corev1.Volume{{Name: "data", VolumeSource: v}},
		}}, metav1.CreateOptions{})
		must(t, err)
	}
	home := func(pod string) string {
		p, err := c.admin.CoreV1().Pods("default").Get(ctx, pod, metav1.GetOptions{})
		must(t, err)
		return p.Spec.NodeName
	}
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
	use("db", source)
	c.eventually("the pod is bound", func() bool { return home("db") != "" })
	claim, err := claims.Get(ctx, name, metav1.GetOptions{})
	must(t, err)
	pv, err := pvs.Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	must(t, err)
	at := home("db")
	if volume.Home(pv) != at {
		t.Errorf("the pod is on %s, its volume on %s", at, volume.Home(pv))
	}
	var path string
	c.eventually("its files are made", func() (there bool) {
		path, err = stores[at].Path(volume.Name(pv))
		return err == nil
	})
	must(t, os.WriteFile(filepath.Join(path, "row"), []byte("1"), 0o600))

	c.eventually("it grows", func() bool {
		claim, err := claims.Get(ctx, name, metav1.GetOptions{})
		must(t, err)
		claim.Spec.Resources.Requests[corev1.ResourceStorage] = resource.MustParse("2Gi")
		_, err = claims.Update(ctx, claim, metav1.UpdateOptions{})
		return err == nil
	})
	c.eventually("the claim says so", func() bool {
		claim, err := claims.Get(ctx, name, metav1.GetOptions{})
		must(t, err)
		return claim.Status.Capacity.Storage().Value() == 2<<30
	})

	// Another pod comes to where the data is, and a claim that is in use stays.
	must(t, c.admin.CoreV1().Pods("default").Delete(ctx, "db", metav1.DeleteOptions{}))
	c.eventually("the pod is gone", func() bool {
		_, err := c.admin.CoreV1().Pods("default").Get(ctx, "db", metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
	use("next", source)
	c.eventually("the next pod is bound", func() bool { return home("next") != "" })
	if home("next") != at {
		t.Errorf("the next pod is on %s, the data on %s", home("next"), at)
	}
	must(t, claims.Delete(ctx, name, metav1.DeleteOptions{}))
	if _, err := claims.Get(ctx, name, metav1.GetOptions{}); err != nil {
		t.Errorf("a claim in use is gone: %v", err)
	}
	must(t, c.admin.CoreV1().Pods("default").Delete(ctx, "next", metav1.DeleteOptions{}))
	c.eventually("claim, volume and files are gone", func() bool {
		_, err1 := claims.Get(ctx, name, metav1.GetOptions{})
		_, err2 := pvs.Get(ctx, pv.Name, metav1.GetOptions{})
		_, err3 := os.Stat(path)
		return apierrors.IsNotFound(err1) && apierrors.IsNotFound(err2) && os.IsNotExist(err3)
	})

	// A volume of the pod's own goes with it.
	use("cache", corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, Resources: size},
	}}})
	c.eventually("the pod with a volume of its own is bound", func() bool { return home("cache") != "" })
	must(t, c.admin.CoreV1().Pods("default").Delete(ctx, "cache", metav1.DeleteOptions{}))
	c.eventually("no volume is left", func() bool {
		list, err := pvs.List(ctx, metav1.ListOptions{})
		return err == nil && len(list.Items) == 0
	})

	// A class that does not wait, and a claim that cannot be had.
	_, err = c.admin.StorageV1().StorageClasses().Create(ctx, &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "now"}, Provisioner: volume.Driver, Parameters: map[string]string{"kind": volume.KindLocal}, ReclaimPolicy: ptr.To(corev1.PersistentVolumeReclaimRetain)}, metav1.CreateOptions{})
	must(t, err)
	for _, mode := range []corev1.PersistentVolumeMode{corev1.PersistentVolumeFilesystem, corev1.PersistentVolumeBlock} {
		_, err := claims.Create(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: map[bool]string{true: "block", false: "files"}[mode == corev1.PersistentVolumeBlock]}, Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, Resources: size, StorageClassName: ptr.To("now"), VolumeMode: &mode,
		}}, metav1.CreateOptions{})
		must(t, err)
	}
	c.eventually("bound without a pod", func() bool {
		claim, err := claims.Get(ctx, "files", metav1.GetOptions{})
		return err == nil && claim.Status.Phase == corev1.ClaimBound
	})
	c.eventually("an event says why there is no block device", func() bool { return c.event("block", "ProvisioningFailed") })

	// Its peer is taken out of the cluster, and with it the files: the volume can still be deleted.
	list, err := pvs.List(ctx, metav1.ListOptions{})
	must(t, err)
	if len(list.Items) != 1 {
		t.Fatalf("there are %d volumes", len(list.Items))
	}
	must(t, claims.Delete(ctx, "files", metav1.DeleteOptions{}))
	c.members.remove(volume.Home(&list.Items[0]))
	c.eventually("its node is gone", func() bool {
		_, err := c.admin.CoreV1().Nodes().Get(ctx, volume.Home(&list.Items[0]), metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
	must(t, pvs.Delete(ctx, list.Items[0].Name, metav1.DeleteOptions{}))
	c.eventually("the volume is gone", func() bool {
		_, err := pvs.Get(ctx, list.Items[0].Name, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})
}
