package transfer

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestAVolumeIsNotFilledOnALostPeer(t *testing.T) {
	for podOn, want := range map[string]string{"h2": "h2", "lost": "h1", "": "h1"} {
		data := v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
		s := newSite(t, &v1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"},
			Spec:       v1.PodSpec{NodeName: podOn, Volumes: []v1.Volume{{Name: "data", VolumeSource: data}}},
		})
		s.provision("h1", func(pv *v1.PersistentVolume) { volume.Await(pv, "h1") })
		home, err := Transfer{API: s}.placeAwaiting(t.Context(), &v1.ObjectReference{Namespace: "shop", Name: "data"}, "pv", "")
		if err != nil || home != want {
			t.Errorf("with its pod on %q it is filled on %q (%v), want %s", podOn, home, err, want)
		}
	}
}
