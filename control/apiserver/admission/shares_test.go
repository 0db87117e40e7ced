package admission

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

func TestSharesOfPods(t *testing.T) {
	for _, tt := range []struct {
		level, option string
		admitted      bool
	}{{"baseline", "vers=3.0", true}, {"restricted", "vers=3.0", false}, {"", "password=x", false}} {
		plugin := podShares{client: fake.NewClientset(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name: "tv", Labels: map[string]string{podoptions.EnforceLabel: tt.level},
		}})}
		csi := nas.InPod("//nas/media", []string{tt.option}, "")
		source := core.VolumeSource{CSI: &core.CSIVolumeSource{Driver: csi.Driver, VolumeAttributes: csi.VolumeAttributes}}
		pod := &core.Pod{Spec: core.PodSpec{Volumes: []core.Volume{{VolumeSource: source}}}}
		err := plugin.Validate(t.Context(), admission.NewAttributesRecord(pod, nil, core.Kind("Pod").WithVersion("v1"), "tv",
			"p", core.Resource("pods").WithVersion("v1"), "", admission.Create, nil, false, nil), nil)
		if tt.admitted && err != nil || !tt.admitted && !apierrors.IsForbidden(err) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
