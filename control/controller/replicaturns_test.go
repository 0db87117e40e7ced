package controller

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

func TestReplicasTakeTurns(t *testing.T) {
	const first = "waits for replica 1 to start"
	numbered := func(n int, status string, changes ...func(*corev1.Pod)) *corev1.Pod {
		pod := dbPod(status)
		pod.Name, pod.UID, pod.Annotations[replica.NumberAnnotation] = "other", types.UID(fmt.Sprint(n)), fmt.Sprint(n)
		pod.Annotations[replica.InitAnnotation] = "hook"
		pod.Spec.Volumes = []corev1.Volume{{VolumeSource: claimref.Source(replica.ClaimName("data", n))}}
		for _, change := range changes {
			change(pod)
		}
		return pod
	}
	stopping := func(pod *corev1.Pod) { pod.OwnerReferences[0].UID, pod.DeletionTimestamp = "old", new(metav1.Now()) }
	lost := func(pod *corev1.Pod) { pod.Status.Conditions = []corev1.PodCondition{{Type: podoptions.LostCondition}} }
	halted := func(pod *corev1.Pod) {
		pod.Annotations[podoptions.OrderPrefix+"db"] = podoptions.Order{ID: "1", Verb: podoptions.VerbStop}.String()
	}
	for name, tt := range map[string]struct {
		others []*corev1.Pod
		want   string
	}{
		"the hook runs":             {[]*corev1.Pod{numbered(1, ""), numbered(3, "")}, first},
		"the first is to come":      {[]*corev1.Pod{numbered(3, "")}, first},
		"only an old first runs":    {[]*corev1.Pod{numbered(1, dbHealthy, stopping)}, first},
		"the first runs":            {[]*corev1.Pod{numbered(1, dbStarting)}, ""},
		"another runs":              {[]*corev1.Pod{numbered(1, ""), numbered(3, dbStarting)}, ""},
		"the first is stopped":      {[]*corev1.Pod{numbered(1, "", halted), numbered(3, "")}, ""},
		"no first will come":        {[]*corev1.Pod{numbered(3, ""), numbered(4, "")}, ""},
		"its predecessor stops":     {[]*corev1.Pod{numbered(2, dbHealthy, stopping)}, "waits for pod other to end, which has its volume"},
		"its predecessor is lost":   {[]*corev1.Pod{numbered(1, dbHealthy), numbered(2, dbHealthy, stopping, lost)}, ""},
		"another old replica stops": {[]*corev1.Pod{numbered(1, dbHealthy), numbered(3, dbHealthy, stopping)}, ""},
	} {
		deployment := fromYAML[appsv1.Deployment](`{metadata: {name: db, annotations: {%s: data=data}}, spec: {replicas: 3}}`,
			replica.ClaimsAnnotation)
		s := dependencies{
			pods: tt.others, deployments: []*appsv1.Deployment{deployment}, members: map[string]Member{"a": {Liveness: Alive}}, now: time.Now(),
		}
		if got := s.decide(numbered(2, "")).waits; got != tt.want {
			t.Errorf("%s: replica 2 says %q, want %q", name, got, tt.want)
		}
	}
}
