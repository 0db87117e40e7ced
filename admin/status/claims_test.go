package status

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestClaims(t *testing.T) {
	now := time.Unix(1000, 0)
	event := func(reason, message string, ago time.Duration) corev1.Event {
		return corev1.Event{Reason: reason, Message: message, LastTimestamp: metav1.NewTime(now.Add(-ago))}
	}
	for _, tt := range []struct {
		name   string
		phase  corev1.PersistentVolumeClaimPhase
		age    time.Duration
		events []corev1.Event
		want   string
	}{
		{"bound", corev1.ClaimBound, time.Hour, []corev1.Event{event("ProvisioningFailed", "no room", time.Minute)}, ""},
		{"waits for a pod", corev1.ClaimPending, time.Hour, []corev1.Event{event("WaitForFirstConsumer", "waiting", time.Second)}, ""},
		{"nothing is known", corev1.ClaimPending, time.Hour, nil, ""},
		{"is new", corev1.ClaimPending, time.Second, []corev1.Event{event("ProvisioningFailed", "no such class", 0)}, ""},
		{"cannot be had", corev1.ClaimPending, time.Hour, []corev1.Event{event("ProvisioningFailed", "no such class", time.Second), event("WaitForFirstConsumer", "waiting", time.Minute)},
			"claim shop/data has no volume: ProvisioningFailed: no such class"},
		{"its class is wrong", corev1.ClaimPending, time.Hour, []corev1.Event{event("ProvisioningFailed", "a typo", time.Minute), event("ExternalProvisioning", "waiting", time.Second)},
			"claim shop/data has no volume: ProvisioningFailed: a typo"},
		{"its volume was deleted", corev1.ClaimLost, time.Hour, nil, "claim shop/data has lost its volume pv1"},
	} {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", CreationTimestamp: metav1.NewTime(now.Add(-tt.age))}}
		claim.Status.Phase, claim.Spec.VolumeName = tt.phase, "pv1"
		got := ""
		for _, p := range Claims([]*corev1.PersistentVolumeClaim{claim}, now, func(*corev1.PersistentVolumeClaim) []corev1.Event { return tt.events }) {
			got += p.What
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestAClaimThatWaitsForAnotherProvisioner(t *testing.T) {
	waiting := func(*corev1.PersistentVolumeClaim) []corev1.Event {
		return []corev1.Event{{Reason: "ExternalProvisioning"}}
	}
	for provisioner, want := range map[string]int{"": 0, "volumes.rookery.io": 0, "rookery.io/volumes": 1} {
		claim := &corev1.PersistentVolumeClaim{}
		claim.Annotations = map[string]string{"volume.kubernetes.io/storage-provisioner": provisioner}
		if got := Claims([]*corev1.PersistentVolumeClaim{claim}, time.Unix(1000, 0), waiting); len(got) != want {
			t.Errorf("%q: %v", provisioner, got)
		}
	}
}

func TestOnlyAReplicatedVolumeIsSynchronous(t *testing.T) {
	for _, c := range []struct {
		value, source string
		problems      int
	}{
		{"true", "csi: {driver: volumes.rookery.io, volumeHandle: pv, volumeAttributes: {kind: replicated}}", 0},
		{"true", "csi: {driver: volumes.rookery.io, volumeHandle: pv}", 1},
		{"strict", "nfs: {server: nas, path: /db}", 1},
		{"false", "nfs: {server: nas, path: /db}", 0},
	} {
		claim := parse[corev1.PersistentVolumeClaim](`{metadata: {annotations: {rookery.io/synchronous: %q}}, spec: {volumeName: pv}}`, c.value)
		o := Objects{Volumes: []*corev1.PersistentVolume{parse[corev1.PersistentVolume](`{metadata: {name: pv}, spec: {%s}}`, c.source)}}
		if got := (comparison{Objects: o}).unsynchronous(claim); len(got) != c.problems {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestALocalVolumeOfAClassWithoutKind(t *testing.T) {
	for _, c := range []struct {
		parameters, attributes string
		problems               int
	}{
		{"", "", 1},
		{"kind: local", "", 0},
		{"", "kind: replicated", 0},
	} {
		o := Objects{
			Classes: []*storagev1.StorageClass{parse[storagev1.StorageClass](
				`{metadata: {name: own}, provisioner: volumes.rookery.io, parameters: {%s}}`, c.parameters)},
			Volumes: []*corev1.PersistentVolume{parse[corev1.PersistentVolume](`{metadata: {name: pv}, spec: {storageClassName: own,
			  csi: {driver: volumes.rookery.io, volumeHandle: pv, volumeAttributes: {%s}}}}`, c.attributes)},
		}
		claim := parse[corev1.PersistentVolumeClaim](`{spec: {volumeName: pv}}`)
		if got := (comparison{Objects: o}).unreplicated(claim); len(got) != c.problems {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
