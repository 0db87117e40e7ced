package controller_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

// A claim comes before its VolumeAttributesClass, then names one that is missing, one that is wrong, and a good one.
func TestVolumeAttributes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ctx := t.Context()
	defer c.term()()
	claims, classes := c.admin.CoreV1().PersistentVolumeClaims("default"), c.admin.StorageV1().VolumeAttributesClasses()
	_, err := c.admin.StorageV1().StorageClasses().Create(ctx, &storagev1.StorageClass{
		ObjectMeta: metav1.ObjectMeta{Name: "now"}, Provisioner: volume.Driver, Parameters: map[string]string{"kind": "replicated", "every": "1m"},
	}, metav1.CreateOptions{})
	must(t, err)
	_, err = claims.Create(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: new("now"), VolumeAttributesClassName: new("gold"),
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
	}}, metav1.CreateOptions{})
	must(t, err)
	c.eventually("the claim is refused", func() bool { return c.event("data", "ProvisioningFailed") })

	class := func(name, key, value string) {
		_, err := classes.Create(ctx, &storagev1.VolumeAttributesClass{
			ObjectMeta: metav1.ObjectMeta{Name: name}, DriverName: volume.Driver, Parameters: map[string]string{key: value},
		}, metav1.CreateOptions{})
		must(t, err)
	}
	name := func(class string) {
		_, err := claims.Patch(ctx, "data", types.MergePatchType, fmt.Appendf(nil, `{"spec":{"volumeAttributesClassName":%q}}`, class), metav1.PatchOptions{})
		must(t, err)
	}
	becomes := func(want string) {
		t.Helper()
		c.eventually(want, func() bool {
			claim, err := claims.Get(ctx, "data", metav1.GetOptions{})
			if must(t, err); claim.Status.CurrentVolumeAttributesClassName == nil {
				return false
			}
			pv, err := c.admin.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
			must(t, err)
			is := fmt.Sprint(*claim.Status.CurrentVolumeAttributesClassName, " ", volume.Wanted(pv), " ", volume.Every(pv))
			for _, condition := range claim.Status.Conditions {
				if m := claim.Status.ModifyVolumeStatus; m != nil && condition.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError {
					why, _, _ := strings.Cut(condition.Message, ":")
					is += fmt.Sprint(", ", m.Status, ": ", why)
				}
			}
			return is == want
		})
	}
	class("gold", "copies", "2")
	becomes("gold 2 1m0s")
	name("slow")
	becomes("gold 2 1m0s, Pending: VolumeAttributesClass slow does not exist")
	class("many", "copies", "7")
	name("many")
	becomes(`gold 2 1m0s, Infeasible: VolumeAttributesClass many wants "7" copies`)

	must(t, classes.Delete(ctx, "gold", metav1.DeleteOptions{}))
	if _, err := classes.Get(ctx, "gold", metav1.GetOptions{}); err != nil {
		t.Errorf("a class that is in use: %v", err)
	}
	class("slow", "every", "1h")
	name("slow")
	becomes("slow 1 1h0m0s")
	c.eventually("the deleted class is gone", func() bool {
		_, err := classes.Get(ctx, "gold", metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	})

	class("big", "pool", "big")
	name("big")
	var claim *corev1.PersistentVolumeClaim
	c.eventually("the move is in progress", func() bool {
		claim, err = claims.Get(ctx, "data", metav1.GetOptions{})
		must(t, err)
		m := claim.Status.ModifyVolumeStatus
		return m != nil && m.Status == corev1.PersistentVolumeClaimModifyVolumeInProgress
	})
	becomes("slow 1 1m0s")
	arrived := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"big"}}}`, volume.InPoolAnnotation)
	_, err = c.admin.CoreV1().PersistentVolumes().Patch(ctx, claim.Spec.VolumeName, types.MergePatchType, arrived, metav1.PatchOptions{})
	must(t, err)
	becomes("big 1 1m0s")
}
