package admission

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"
)

func TestNamingAPoolDoesNotGetAroundAQuota(t *testing.T) {
	plugin := poolQuota{client: fake.NewClientset(
		&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "fast"}, Parameters: map[string]string{"pool": "ssd"}},
		&storagev1.VolumeAttributesClass{ObjectMeta: metav1.ObjectMeta{Name: "on-ssd"}, Parameters: map[string]string{"pool": "ssd"}},
		&storagev1.VolumeAttributesClass{ObjectMeta: metav1.ObjectMeta{Name: "on-big"}, Parameters: map[string]string{"pool": "big"}},
		&corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "limited", Name: "q"},
			Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{"fast.storageclass.storage.k8s.io/requests.storage": {}}}})}
	for _, key := range []string{poolKey, preferredPoolKey, "attributes"} {
		claim := func(class, pool string) *core.PersistentVolumeClaim {
			if key == "attributes" {
				return &core.PersistentVolumeClaim{
					Spec: core.PersistentVolumeClaimSpec{StorageClassName: &class, VolumeAttributesClassName: new("on-" + pool)}}
			}
			return &core.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{key: pool}},
				Spec: core.PersistentVolumeClaimSpec{StorageClassName: &class}}
		}
		around := claim("replicated", "ssd")
		for what, c := range map[string]struct {
			namespace, group string
			claim, old       *core.PersistentVolumeClaim
			refused          bool
		}{
			"new":              {"limited", "", around, nil, true},
			"annotated":        {"limited", "", around, claim("replicated", ""), true},
			"from before":      {"limited", "", around, around, false},
			"counted":          {"limited", "", claim("fast", "ssd"), nil, false},
			"another pool":     {"limited", "", claim("replicated", "big"), nil, false},
			"not there yet":    {"limited", "", claim("replicated", "later"), nil, key == "attributes"},
			"free to wait":     {"free", "", claim("replicated", "later"), nil, false},
			"no quota":         {"free", "", around, nil, false},
			"an administrator": {"limited", user.SystemPrivilegedGroup, around, nil, false},
		} {
			a := admission.NewAttributesRecord(c.claim, c.old, schema.GroupVersionKind{}, c.namespace, "data",
				schema.GroupVersionResource{}, "", admission.Update, nil, false, &user.DefaultInfo{Groups: []string{c.group}})
			if err := plugin.Validate(t.Context(), a, nil); apierrors.IsForbidden(err) != c.refused || err != nil && !c.refused {
				t.Errorf("%s, %s: %v", key, what, err)
			}
		}
	}
}
