package admission

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/internal/claimref"
)

func TestOnlyLentClaimsAreBorrowed(t *testing.T) {
	plugin := borrowedClaims{client: fake.NewClientset(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
		Namespace: "tv", Name: "media", Annotations: map[string]string{claimref.LentAnnotation: "books,music"},
	}})}
	for _, tt := range []struct {
		namespace, claim string
		admitted         bool
	}{{"music", "tv/media", true}, {"book", "tv/media", false}, {"music", "tv/other", false}} {
		csi := claimref.Source(tt.claim).CSI
		source := core.VolumeSource{CSI: &core.CSIVolumeSource{Driver: csi.Driver, VolumeAttributes: csi.VolumeAttributes}}
		pod := &core.Pod{Spec: core.PodSpec{Volumes: []core.Volume{{VolumeSource: source}}}}
		err := plugin.Validate(t.Context(), admission.NewAttributesRecord(pod, nil, core.Kind("Pod").WithVersion("v1"), tt.namespace,
			"p", core.Resource("pods").WithVersion("v1"), "", admission.Create, nil, false, nil), nil)
		if tt.admitted && err != nil || !tt.admitted && !apierrors.IsForbidden(err) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
