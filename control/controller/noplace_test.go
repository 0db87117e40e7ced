package controller

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOnlyWhatEndsKeepsAPodWaitingForAPlace(t *testing.T) {
	now := time.Now()
	pod := func(age, overdue time.Duration) *corev1.Pod {
		return &corev1.Pod{Spec: corev1.PodSpec{NodeName: "h1"}, ObjectMeta: metav1.ObjectMeta{
			CreationTimestamp: metav1.NewTime(now.Add(-age)), DeletionTimestamp: new(metav1.NewTime(now.Add(-overdue))),
		}}
	}
	for name, tt := range map[string]struct {
		other  *corev1.Pod
		member Member
		waits  bool
	}{
		"an older pod ends":     {other: pod(time.Hour, 0), waits: true},
		"a younger one does":    {other: pod(0, 0)},
		"one does not end":      {other: pod(time.Hour, leaveTime)},
		"a daemon is restarted": {other: pod(0, 0), member: Member{Restarting: true}, waits: true},
	} {
		site := underWay{members: map[string]Member{"h1": tt.member}}
		if isLeaving(tt.other, now) {
			site.leaving = append(site.leaving, tt.other)
		}
		if waits := site.concerning(pod(time.Minute, 0)); (waits != "") != tt.waits {
			t.Errorf("%s: %q", name, waits)
		}
	}
}
