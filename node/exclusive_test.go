package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOnePodAtATimeHasAReadWriteOncePodClaim(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "data"}}
	claim.Spec.AccessModes = []v1.PersistentVolumeAccessMode{v1.ReadWriteOncePod}
	claim.Spec.VolumeName, claim.Status.Phase = "pv", v1.ClaimBound
	pv := &v1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
	pv.Spec.HostPath = &v1.HostPathVolumeSource{Path: t.TempDir()}
	inWorld(t, func(w *world) {
		for _, name := range []string{"first", "a", "b"} {
			w.create("metadata: {name: " + name + "}\nspec: {containers: [{name: web, image: 'localhost/hello:1'}], " +
				"volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}")
		}
		for _, disturb := range []func(){func() {}, func() { w.stop(); w.start() }, w.reboot} {
			disturb()
			w.sleep(10 * time.Minute)
			if n := len(w.sandboxes()); n != 1 || w.pod("first").Status.ContainerStatuses[0].State.Running == nil {
				t.Fatalf("%d sandboxes; the first pod: %s", n, summary(w.pod("first")))
			}
		}
		events, err := w.client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{})
		if all := fmt.Sprint(events); !strings.Contains(all, "FailedMount") || !strings.Contains(all, "ReadWriteOncePod") {
			t.Errorf("events: %s (%v)", all, err)
		}
		w.delete("first", 1)
		w.sleep(5 * time.Second)
		if a, b := w.pod("a").Status.Phase, w.pod("b").Status.Phase; (a == v1.PodRunning) == (b == v1.PodRunning) {
			t.Errorf("after the first has ended, the others are %s and %s", a, b)
		}
	}, claim, pv)
}
