package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func TestOverdue(t *testing.T) {
	began := time.Unix(1000, 0)
	yes := true
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for _, tt := range []struct {
		name  string
		after time.Duration
		set   func(*corev1.Pod)
		want  bool
	}{
		{"starts", 20 * time.Second, func(*corev1.Pod) {}, false},
		{"should be ready", 40 * time.Second, func(*corev1.Pod) {}, true},
		{"was ready until just now", time.Hour, func(p *corev1.Pod) {
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, LastTransitionTime: metav1.NewTime(began.Add(time.Hour - time.Second))}}
		}, false},
		{"may take its time by its startup probe", time.Minute, func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{{StartupProbe: &corev1.Probe{PeriodSeconds: 10, FailureThreshold: 30, SuccessThreshold: 1}}}
		}, false},
		{"that time is over", 6 * time.Minute, func(p *corev1.Pod) {
			p.Spec.Containers = []corev1.Container{{StartupProbe: &corev1.Probe{PeriodSeconds: 10, FailureThreshold: 30, SuccessThreshold: 1}}}
		}, true},
		{"prepares itself", time.Hour, func(p *corev1.Pod) { p.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: running}} }, false},
		{"has a sidecar", time.Hour, func(p *corev1.Pod) {
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: running, Started: &yes}}
		}, true},
		{"has failed for good", time.Hour, func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, false},
		{"ends", time.Hour, func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{Time: began} }, false},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(began)}}
		tt.set(pod)
		if got := overdue(pod, began.Add(tt.after)); got != tt.want {
			t.Errorf("%s: overdue %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestImagesCanBeLoaded(t *testing.T) {
	for waiting, want := range map[string]string{
		"shop/web: web: ImagePullBackOff Back-off pulling image": "check the image's name, tag and pull secret: `rookery -n shop describe pod web`; without access to its registry: `rookery image load FILE`",
		"shop/web: web: CrashLoopBackOff":                        "read why it crashed: `rookery crashes -n shop web`",
	} {
		f := Facts{Status: admin.Status{Pods: admin.Pods{Waiting: []string{waiting}}}}
		if got := f.pods(); len(got) != 1 || got[0].Do != want {
			t.Errorf("%s: %v, want %q", waiting, got, want)
		}
	}
}

func TestAContainerThatEndedWithItsMachineHasNotCrashed(t *testing.T) {
	for reason, crashed := range map[string]bool{"Error": true, "ContainerStatusUnknown": false} {
		pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
			State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: reason}},
		}}}}
		if got := waitingReason(pod); got == "" || strings.Contains(got, "Crash") != crashed {
			t.Errorf("%s: %q", reason, got)
		}
	}
}
