package health

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

func TestVerdict(t *testing.T) {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	const (
		ready   = `conditions: [{type: Ready, status: "True"}], `
		crashed = `containerStatuses: [{name: c, lastState: {terminated: {exitCode: 2, finishedAt: "2026-01-01T12:00:00Z"}}, `
		loops   = crashed + `restartCount: 3, state: {waiting: {reason: CrashLoopBackOff}}}]`
		isBack  = ready + crashed + `restartCount: 3, state: {running: {startedAt: "2026-01-01T12:00:00Z"}}}]`
	)
	waits := func(reason string) string {
		return `containerStatuses: [{name: c, image: web, state: {waiting: {message: why, reason: ` + reason + `}}}]`
	}
	for _, tt := range []struct {
		status   string
		patience Patience
		grade    Grade
		says     string
	}{
		{ready, Patience{}, Healthy, ""},
		{"", Patience{}, Starting, "not ready"},
		{`conditions: [{type: PodScheduled, status: "False", message: "no room. preemption: none"}]`, Patience{}, Waiting, "no room."},
		{waits("ContainerCreating"), Patience{}, Waiting, "c: why"},
		{waits("ImagePullBackOff"), Patience{}, Blocked, "web cannot be pulled: why"},
		{waits("CreateContainerConfigError"), Patience{}, Blocked, "cannot start: why"},
		{waits("InvalidImageName"), Patience{}, Failed, "InvalidImageName why"},
		{crashed + `restartCount: 2}]`, Patience{}, Waiting, "exits with code 2"},
		{loops, Patience{Since: noon}, Failed, "has crashed 3 times"},
		{loops, Patience{Since: noon.Add(time.Second)}, Waiting, "exits with code 2"},
		{"phase: Failed, " + loops, Patience{}, Healthy, ""}, // evicted, and replaced
		{isBack, Patience{}, Healthy, ""},
		{isBack, Patience{Now: noon.Add(time.Second)}, Waiting, "exits with code 2"},
		{isBack, Patience{Now: noon.Add(time.Minute)}, Healthy, ""},
	} {
		pod := &corev1.Pod{}
		if err := yaml.UnmarshalStrict([]byte("{"+tt.status+"}"), &pod.Status); err != nil {
			t.Fatal(err)
		}
		if v, _ := tt.patience.OfPods([]*corev1.Pod{pod}); v.Grade != tt.grade || !strings.HasSuffix(v.Why, tt.says) {
			t.Errorf("%s, %+v: %+v, want grade %d and %q", tt.status, tt.patience, v, tt.grade, tt.says)
		}
	}
}

func TestCasesSharedWithTheConsole(t *testing.T) {
	var cases map[string]struct {
		Status  corev1.PodStatus
		Healthy bool
		Reason  Reason
	}
	text, err := os.ReadFile("testdata/pods.yaml")
	if err = errors.Join(err, yaml.UnmarshalStrict(text, &cases)); err != nil {
		t.Fatal(err)
	}
	for name, want := range cases {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c"}}}, Status: want.Status}
		if v := (Patience{}).OfPod(pod); (v.Grade == Healthy) != want.Healthy || Obstacle(pod).Reason != want.Reason {
			t.Errorf("%s: %+v, with the obstacle %+v", name, v, Obstacle(pod))
		}
	}
}

func TestWorkloadsThatTheConsoleJudgesToo(t *testing.T) {
	var cases map[string]struct {
		Object           map[string]any
		Refused, Failure string
	}
	text, err := os.ReadFile("testdata/workloads.yaml")
	if err = errors.Join(err, yaml.UnmarshalStrict(text, &cases)); err != nil {
		t.Fatal(err)
	}
	for name, want := range cases {
		object := map[any]any{"Deployment": &appsv1.Deployment{}, "ReplicaSet": &appsv1.ReplicaSet{}, "Job": &batchv1.Job{}}[want.Object["kind"]]
		err := runtime.DefaultUnstructuredConverter.FromUnstructured(want.Object, object)
		if w := WorkloadOf(object); err != nil || w.Refused != want.Refused || w.Failure != want.Failure {
			t.Errorf("%s: refused %q, failure %q (%v)", name, w.Refused, w.Failure, err)
		}
	}
}
