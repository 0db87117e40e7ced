package claimref

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestReferences(t *testing.T) {
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "p"}, Spec: v1.PodSpec{Volumes: []v1.Volume{
		{VolumeSource: Source("own")},
		{VolumeSource: Source("tv/media")},
		{Name: "tmp", VolumeSource: v1.VolumeSource{Ephemeral: &v1.EphemeralVolumeSource{}}},
		// Admission looks at neither of these, so they must not count.
		{VolumeSource: v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "tv/secret"}}},
		{VolumeSource: v1.VolumeSource{CSI: &v1.CSIVolumeSource{Driver: "other", VolumeAttributes: map[string]string{attribute: "tv/secret"}}}},
	}}}
	for from, want := range map[string]string{"shop": "own tv/media p-tmp", "tv": "shop/own media shop/p-tmp", "": "shop/own tv/media shop/p-tmp"} {
		if got := strings.Join(All(pod, from), " "); got != want {
			t.Errorf("from %q: %s, want %s", from, got, want)
		}
	}
	for ref, want := range map[string]bool{"media": true, "tv/media": true, "shop/own": true, "own": false, "secret": false, "": false} {
		if Uses(pod, "tv", ref) != want {
			t.Errorf("uses %q: want %v", ref, want)
		}
	}
}
