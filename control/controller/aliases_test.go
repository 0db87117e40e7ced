package controller_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
	"github.com/rundigitalplatform/rookery/volume"
)

func TestAVolumeKnowsTheAliasOfItsClaim(t *testing.T) {
	bubble.Run(t, testAVolumeKnowsTheAliasOfItsClaim)
}

func testAVolumeKnowsTheAliasOfItsClaim(t *testing.T) {
	c := newCluster(t)
	ctx := t.Context()
	defer c.term()()
	_, err := c.admin.StorageV1().StorageClasses().Create(ctx, &storagev1.StorageClass{
		ObjectMeta: metav1.ObjectMeta{Name: "now"}, Provisioner: volume.Driver,
	}, metav1.CreateOptions{})
	must(t, err)
	const name = "data-a324e8560d"
	all, volumes := c.admin.CoreV1().PersistentVolumeClaims("default"), c.admin.CoreV1().PersistentVolumes()
	claim, err := all.Create(ctx, &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{alias.KindLabel: alias.Directory},
			Annotations: map[string]string{alias.SourceAnnotation: "my data"}},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: new("now"),
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		}}, metav1.CreateOptions{})
	must(t, err)
	named := func() bool {
		pv, err := volumes.Get(ctx, "pvc-"+string(claim.UID), metav1.GetOptions{})
		return err == nil && volume.RecordOf(pv, nil).Shown() == "'default/./my data'"
	}
	c.eventually("a new volume has it", named)
	_, err = volumes.Patch(ctx, "pvc-"+string(claim.UID), types.MergePatchType,
		[]byte(`{"metadata": {"annotations": {"`+alias.Annotation+`": null}}}`), metav1.PatchOptions{})
	must(t, err)
	c.eventually("one of an earlier version gets it", named)
}
