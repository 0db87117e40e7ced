package admission

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

func TestOnlyLentClaimsAreBorrowed(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
		Namespace: "tv", Name: "media", Annotations: map[string]string{claimref.LentAnnotation: "books,music"},
	}}
	for name, writable := range map[string]bool{"reader": false, "writer": true} {
		if err := claimref.Lend(claim, name, &claimref.Grant{UID: "1", Paths: map[string]bool{"films": writable}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		namespace, claim string
		admitted         bool
	}{
		{"music", "tv/media", true}, {"book", "tv/media", false}, {"music", "tv/other", false},
		{"reader", "tv/media", false}, {"writer", "tv/media", true},
	} {
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: tt.namespace, UID: "1"}}
		plugin := borrowedClaims{client: fake.NewClientset(claim, namespace)}
		csi := claimref.Source(tt.claim).CSI
		source := core.VolumeSource{CSI: &core.CSIVolumeSource{Driver: csi.Driver, VolumeAttributes: csi.VolumeAttributes}}
		pod := &core.Pod{Spec: core.PodSpec{Volumes: []core.Volume{{VolumeSource: source}}}}
		pod.Spec.InitContainers = []core.Container{{VolumeMounts: []core.VolumeMount{{SubPath: "films"}}}}
		err := plugin.Validate(t.Context(), admission.NewAttributesRecord(pod, nil, core.Kind("Pod").WithVersion("v1"), tt.namespace,
			"p", core.Resource("pods").WithVersion("v1"), "", admission.Create, nil, false, nil), nil)
		if tt.admitted && err != nil || !tt.admitted && !apierrors.IsForbidden(err) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
