package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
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

func TestAdviceGoesByTheReasonWhateverTheContainerSays(t *testing.T) {
	const said = `message: 'x: ErrImagePull: "db" not found, and is not restarted'`
	for _, tt := range []struct {
		status, do string
		see        adminwire.Topic
	}{
		{`containerStatuses: [{state: {waiting: {reason: ErrImageNeverPull}}}]`, "rookery image load", adminwire.SeeImage},
		{`containerStatuses: [{state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1, ` + said + `}}}]`,
			"why it crashed: `rookery crashes -n shop web`", adminwire.SeeLogs},
		{`containerStatuses: [{name: c, state: {running: {}}}], conditions: [{type: state.rookery.io/c, reason: Unhealthy, ` + said + `}]`,
			"check the pod's events", adminwire.SeeEvents},
		{`conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: 1 Insufficient cpu}]`,
			"lower the pod's resource requests", adminwire.SeeEvents},
	} {
		pod := parse[corev1.Pod](`{metadata: {namespace: shop, name: web}, status: {%s}}`, tt.status)
		if p := obstacleOf(pod).problem("", pod); !strings.Contains(p.Do, tt.do) || p.See != tt.see {
			t.Errorf("%s: %+v, want %q and %s", tt.status, p, tt.do, tt.see)
		}
	}
}

func TestAContainerThatEndedWithItsMachineHasNotCrashed(t *testing.T) {
	for reason, crashed := range map[string]bool{"Error": true, "ContainerStatusUnknown": false} {
		pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{
			State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: reason}},
		}}}}
		if got := obstacleOf(pod).why; got == "" || strings.Contains(got, "Crash") != crashed {
			t.Errorf("%s: %q", reason, got)
		}
	}
}
