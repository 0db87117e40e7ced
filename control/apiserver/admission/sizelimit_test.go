package admission

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"
)

func TestAClaimWithoutASizeLimitDoesNotGetAroundAQuota(t *testing.T) {
	one := resource.MustParse("1Gi")
	quota := func(namespace string, name corev1.ResourceName) *corev1.ResourceQuota {
		return &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "q"},
			Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{name: one}}}
	}
	limits := &corev1.LimitRange{ObjectMeta: metav1.ObjectMeta{Namespace: "range", Name: "l"}}
	limits.Spec.Limits = []corev1.LimitRangeItem{{Type: "PersistentVolumeClaim", Max: corev1.ResourceList{"storage": one}}}
	plugin := sizeLimit{client: fake.NewClientset(limits, quota("storage", "requests.storage"), quota("memory", "limits.memory"),
		quota("class", "replicated.storageclass.storage.k8s.io/requests.storage"))}
	sized := &core.PersistentVolumeClaim{Spec: core.PersistentVolumeClaimSpec{StorageClassName: new("replicated")}}
	free := sized.DeepCopy()
	free.Annotations = map[string]string{sizeLimitKey: "none"}
	for i, c := range []struct {
		namespace  string
		claim, old *core.PersistentVolumeClaim
		refused    bool
	}{
		{"storage", free, nil, true}, {"storage", free, sized, true}, {"class", free, nil, true}, {"range", free, nil, true},
		{"storage", free, free, false}, {"storage", sized, nil, false}, {"memory", free, nil, false},
	} {
		a := admission.NewAttributesRecord(c.claim, c.old, schema.GroupVersionKind{}, c.namespace, "data",
			schema.GroupVersionResource{}, "", admission.Update, nil, false, nil)
		if err := plugin.Validate(t.Context(), a, nil); apierrors.IsForbidden(err) != c.refused || err != nil && !c.refused {
			t.Errorf("case %d in %s: %v", i, c.namespace, err)
		}
	}
}
