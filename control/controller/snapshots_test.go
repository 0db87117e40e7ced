package controller_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// holders are peers that all have one snapshot of everything.
type holders struct{ volume.Snapshot }

func (h holders) Snapshots(context.Context, string, string) ([]volume.Snapshot, error) {
	return []volume.Snapshot{h.Snapshot}, nil
}

func (h holders) Room(context.Context, string) (int64, error) { return 1 << 40, nil }

// TestSnapshots walks a VolumeSnapshot through its life. The test plays the peer that has the volume.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx, taken := t.Context(), volume.NewSnapshot(time.Now(), volume.Snapshot{})
	c.copies = holders{taken}
	c.keepers()
	defer c.term()()
	config := c.server.ClientConfig("admin", "system:masters")
	config.ContentConfig = rest.ContentConfig{}
	client, err := snapshots.NewForConfig(config)
	must(t, err)
	kept, contents := client.SnapshotV1().VolumeSnapshots("default"), client.SnapshotV1().VolumeSnapshotContents()
	claims := c.admin.CoreV1().PersistentVolumeClaims("default")

	claim := func(name, class, size string, source *corev1.TypedObjectReference) {
		t.Helper()
		_, err := claims.Create(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: &class, DataSourceRef: source,
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}},
		}}, metav1.CreateOptions{})
		must(t, err)
	}
	use := func(claim string) {
		t.Helper()
		_, err := c.admin.CoreV1().Pods("default").Create(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: claim}, Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Name: "main", Image: "example/db"}},
			Volumes:    []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}}},
		}}, metav1.CreateOptions{})
		must(t, err)
	}
	volumeOf := func(claim string) (pv *corev1.PersistentVolume) {
		t.Helper()
		c.eventually("claim "+claim+" is bound, and its files are made", func() bool {
			now, err := claims.Get(ctx, claim, metav1.GetOptions{})
			must(t, err)
			if now.Status.Phase != corev1.ClaimBound {
				return false
			}
			pv, err = c.admin.CoreV1().PersistentVolumes().Get(ctx, now.Spec.VolumeName, metav1.GetOptions{})
			must(t, err)
			return pv.Annotations[volume.MadeAnnotation] != ""
		})
		return pv
	}
	snapshot := func(name, claim string) {
		t.Helper()
		c.eventually("the API knows VolumeSnapshots", func() bool {
			_, err := kept.Create(ctx, &snapshotv1.VolumeSnapshot{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: snapshotv1.VolumeSnapshotSpec{
				Source: snapshotv1.VolumeSnapshotSource{PersistentVolumeClaimName: &claim},
			}}, metav1.CreateOptions{})
			return err == nil
		})
	}
	refused := func(name, why string) {
		t.Helper()
		c.eventually("VolumeSnapshot "+name+" says "+why, func() bool {
			v, err := kept.Get(ctx, name, metav1.GetOptions{})
			must(t, err)
			return v.Status != nil && v.Status.Error != nil && strings.Contains(*v.Status.Error.Message, why) && c.event(name, "SnapshotFailed")
		})
	}

	claim("cache", "local", "1Gi", nil)
	claim("data", "replicated", "2Gi", nil)
	snapshot("monday", "data")
	refused("monday", "it gets one with its first pod")
	use("cache")
	use("data")
	volumeOf("cache")
	snapshot("cache", "cache")
	refused("cache", "the class replicated")
	pv := volumeOf("data")

	var content *snapshotv1.VolumeSnapshotContent
	c.eventually("there is a content", func() bool {
		all, err := contents.List(ctx, metav1.ListOptions{})
		must(t, err)
		if len(all.Items) == 1 {
			content = &all.Items[0]
		}
		return content != nil
	})
	if *content.Spec.Source.VolumeHandle != volume.Name(pv) || content.Spec.VolumeSnapshotRef.Name != "monday" || content.Spec.DeletionPolicy != snapshotv1.VolumeSnapshotContentDelete {
		t.Errorf("the content is %+v", content.Spec)
	}
	content.Annotations = map[string]string{volume.HomeAnnotation: volume.Home(pv), volume.FromAnnotation: taken.ID, volume.SizeAnnotation: "2147483648"}
	content, err = contents.Update(ctx, content, metav1.UpdateOptions{})
	must(t, err)
	content.Status = &snapshotv1.VolumeSnapshotContentStatus{ReadyToUse: ptr.To(true), RestoreSize: ptr.To(int64(2 << 30)), CreationTime: ptr.To(taken.Taken.UnixNano())}
	_, err = contents.UpdateStatus(ctx, content, metav1.UpdateOptions{})
	must(t, err)
	c.eventually("the snapshot is ready", func() bool {
		v, err := kept.Get(ctx, "monday", metav1.GetOptions{})
		must(t, err)
		return v.Status.Error == nil && *v.Status.ReadyToUse && *v.Status.BoundVolumeSnapshotContentName == content.Name && v.Status.RestoreSize.String() == "2Gi"
	})
	c.eventually("another peer is to have a copy", func() bool {
		content, err = contents.Get(ctx, content.Name, metav1.GetOptions{})
		must(t, err)
		copies := volume.Copies(volume.OfContent(content))
		return len(copies) == 1 && copies[0] != volume.Home(pv)
	})

	// New volumes begin with it, and with the volume itself, if they are as large.
	monday := &corev1.TypedObjectReference{APIGroup: ptr.To(snapshotv1.GroupName), Kind: "VolumeSnapshot", Name: "monday"}
	claim("small", "replicated", "1Gi", monday)
	claim("restored", "replicated", "2Gi", monday)
	claim("cloned", "replicated", "3Gi", &corev1.TypedObjectReference{Kind: "PersistentVolumeClaim", Name: "data"})
	claim("waits", "replicated", "2Gi", monday)
	for _, name := range []string{"small", "restored", "cloned"} {
		use(name)
	}
	c.eventually("a claim that is too small says so", func() bool { return c.event("small", "ProvisioningFailed") })
	for name, want := range map[string]string{"restored": content.Name + "/" + taken.ID, "cloned": volume.Name(pv)} {
		if got := volumeOf(name); got.Annotations[volume.SourceAnnotation] != want || name == "cloned" && volume.Home(got) != volume.Home(pv) {
			t.Errorf("%s begins with %s on %s; want %s", name, got.Annotations[volume.SourceAnnotation], volume.Home(got), want)
		}
	}

	// It stays while a claim waits for it, also if its content is deleted by hand.
	must(t, contents.Delete(ctx, content.Name, metav1.DeleteOptions{}))
	must(t, kept.Delete(ctx, "monday", metav1.DeleteOptions{}))
	time.Sleep(300 * time.Millisecond)
	content, err = contents.Get(ctx, content.Name, metav1.GetOptions{})
	must(t, err)
	if volume.Ends(volume.OfContent(content)) {
		t.Error("the data goes while a claim waits for it")
	}
	must(t, claims.Delete(ctx, "small", metav1.DeleteOptions{}))
	must(t, claims.Delete(ctx, "waits", metav1.DeleteOptions{}))
	must(t, c.admin.CoreV1().Pods("default").Delete(ctx, "small", metav1.DeleteOptions{}))
	c.eventually("the snapshot is gone, and its peer may delete it", func() bool {
		_, err := kept.Get(ctx, "monday", metav1.GetOptions{})
		content, err2 := contents.Get(ctx, content.Name, metav1.GetOptions{})
		must(t, err2)
		return apierrors.IsNotFound(err) && slices.Equal(content.Finalizers, []string{volume.FilesFinalizer})
	})
	// Schedules: that of the claim comes before that of its class.
	annotate := func(claim, text string) {
		t.Helper()
		_, err := claims.Patch(ctx, claim, types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"annotations":{"rookery.io/snapshots":%q}}}`, text), metav1.PatchOptions{})
		must(t, err)
	}
	annotate("cloned", "")
	annotate("cache", "1h keep 24")
	annotate("data", "hourly")
	c.eventually("events say what is wrong", func() bool { return c.event("cache", "NoSnapshots") && c.event("data", "NoSnapshots") })
	_, err = c.admin.StorageV1().StorageClasses().Patch(ctx, "replicated", types.MergePatchType, []byte(`{"metadata":{"annotations":{"rookery.io/snapshots":"1h keep 24, 1d keep 7"}}}`), metav1.PatchOptions{})
	must(t, err)
	var all *snapshotv1.VolumeSnapshotList
	c.eventually("the schedule of the class makes a snapshot", func() bool {
		all, err = kept.List(ctx, metav1.ListOptions{LabelSelector: "rookery.io/snapshots-of"})
		must(t, err)
		return len(all.Items) > 0
	})
	if len(all.Items) != 1 || *all.Items[0].Spec.Source.PersistentVolumeClaimName != "restored" {
		t.Errorf("it has made %d snapshots, the first is %s", len(all.Items), all.Items[0].Name)
	}
}

func (h holders) Heads(_ context.Context, _ string, names []string) (lifecycle.Report, error) {
	report := lifecycle.Report{Heads: map[string]lifecycle.Position{}}
	for _, name := range names {
		report.Heads[name] = lifecycle.Position{Snapshot: h.Snapshot.ID}
	}
	return report, nil
}

func (h holders) Used(context.Context, string) (map[string]int64, error) { return nil, nil }
