package rollout

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

// TestEndingPodsGetNothing: pods that end get no connections again, in whatever order they and the marks go.
func TestEndingPodsGetNothing(t *testing.T) {
	version, d := replicaSet, deployment("b", 2, "blue-green")
	svc := &corev1.Service{Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "web"}}}
	for _, tt := range []struct {
		name         string
		a, b         *appsv1.ReplicaSet // b is of the Deployment's template
		ending       string
		during, then string
	}{
		{"taken back", version("a", 2, nil, ""), version("b", 0, &Mark{Stable: "a", Undone: "no"}, TrafficOld), "b", "map[:100 b:0]", "map[]"},
		{"replaced", version("a", 0, nil, ""), version("b", 2, &Mark{Stable: "a", Passed: true, Weight: 100}, TrafficNew), "a", "map[:0 b:100]", "map[]"},
		{"an older attempt", version("a", 0, &Mark{}, TrafficOld), version("b", 2, &Mark{Passed: true}, ""), "a", "map[:100 a:0]", "map[]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			way, err := ParseWay(d.Annotations)
			if err != nil {
				t.Fatal(err)
			}
			shares := func(ending string) string {
				f := Facts{Deployment: d, Sets: []*appsv1.ReplicaSet{tt.a, tt.b}, Way: way, Now: time.Unix(1e9, 0), Listed: available,
					Answers: func(*appsv1.ReplicaSet) Answers { return Answers{} }, Pods: func(set *appsv1.ReplicaSet) []*corev1.Pod {
						return make([]*corev1.Pod, strings.Count(ending, hashOf(set)))
					}}
				var shared []*appsv1.ReplicaSet
				for _, c := range Plan(f).Sets {
					if set, _ := c.Apply(d); set.Labels[TrafficLabel] != "" {
						shared = append(shared, set)
					}
				}
				return fmt.Sprint(Shares(svc, shared))
			}
			if got := shares(tt.ending); got != tt.during {
				t.Errorf("while its pods end the shares are %s, want %s", got, tt.during)
			}
			if got := shares(""); got != tt.then {
				t.Errorf("afterwards the shares are %s, want %s", got, tt.then)
			}
		})
	}
}

// planned is what Plan makes of the first ReplicaSet, whose pods are these.
func planned(t *testing.T, d *appsv1.Deployment, now time.Time, pods []*corev1.Pod, sets ...*appsv1.ReplicaSet) *Mark {
	t.Helper()
	way, err := ParseWay(d.Annotations)
	if err != nil {
		t.Fatal(err)
	}
	f := Facts{Deployment: d, Sets: sets, Way: way, Now: now, Listed: available}
	f.Answers, f.Pods = func(*appsv1.ReplicaSet) Answers { return Answers{} }, func(*appsv1.ReplicaSet) []*corev1.Pod { return pods }
	for _, c := range Plan(f).Sets {
		if c.Set == sets[0] {
			return c.Mark
		}
	}
	t.Fatal("nothing is planned")
	return nil
}

// Version a is the template, b runs. Earlier programs kept no marks on old versions, and these go by their revisions.
func TestGoingBack(t *testing.T) {
	const canary = "canary 5% 10m, 50%"
	for _, tt := range []struct {
		name, way         string
		mark              *Mark
		revision, history string
		want              string
	}{
		{"a new version", canary, nil, "6", "", "step 1 of 2"},
		{"it has served", canary, &Mark{Served: true}, "6", "2", "going back, passed"},
		{"it has served, blue/green", "blue-green", &Mark{Served: true}, "6", "2", "going back"},
		{"it was only tried", canary, &Mark{}, "6", "2", "step 1 of 2"},
		{"no mark, older", canary, nil, "2", "", "going back, passed"},
		{"no mark, older, with its new revision", canary, nil, "6", "1,3", "going back, passed"},
		{"no mark, younger than what runs", canary, nil, "8", "1,6", "step 1 of 2"},
		{"an earlier program's update goes on", canary, &Mark{Stable: "b", Step: 1, Weight: 5, Began: time.Now()}, "6", "2", "step 2 of 2"},
		{"somebody has written into the mark", canary, &Mark{Stable: "b", Step: -1}, "6", "", "step 1 of 2"},
	} {
		a, b, d := replicaSet("a", 0, tt.mark, ""), replicaSet("b", 4, nil, ""), deployment("a", 4, tt.way)
		put(&a.Annotations, util.RevisionAnnotation, tt.revision)
		put(&a.Annotations, util.RevisionHistoryAnnotation, tt.history)
		put(&b.Annotations, util.RevisionAnnotation, "5")
		way, _ := ParseWay(d.Annotations) // planned looks at the error
		m := planned(t, d, time.Now(), nil, a, b)
		got := Describe(m, way)[:len(strings.TrimSuffix(tt.want, ", passed"))]
		if m.Passed {
			got += ", passed"
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// The stable version of a rolling update may have no pods left when the next template comes.
func TestNoVersionPassesWithoutPods(t *testing.T) {
	a := replicaSet("a", 0, &Mark{}, "")
	if m := planned(t, deployment("a", 4, ""), time.Now(), nil, a, replicaSet("b", 0, &Mark{Passed: true}, ""), replicaSet("c", 4, &Mark{}, "")); m.Passed {
		t.Errorf("a version that was only tried has the mark %+v", m)
	}
}

func waitingPod(reason, message string) *corev1.Pod {
	waits := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}
	return &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "c", Image: "web:2", RestartCount: 3, State: waits}}}}
}

func TestWhatIsMissingHasUntilTheDeadline(t *testing.T) {
	began := time.Unix(1e9, 0)
	unplaced := &corev1.Pod{}
	unplaced.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: "no claim"}}
	for _, tt := range []struct {
		pod     *corev1.Pod // nil: it is refused
		midStep bool
		says    string
	}{
		{waitingPod("CreateContainerConfigError", `secret "db" not found`), false, `secret "db" not found`},
		{waitingPod("CreateContainerConfigError", `configmap "web" not found`), true, `configmap "web" not found`},
		{waitingPod("ImagePullBackOff", ""), false, "the image web:2 cannot be pulled"},
		{waitingPod("ErrImageNeverPull", ""), false, "the image web:2 cannot be pulled"},
		{waitingPod("ContainerCreating", ""), false, "not ready within 15m0s"},
		{unplaced, false, "no claim"},
		{nil, false, "no service account"},
	} {
		m := &Mark{Stable: "b", Began: began}
		if tt.midStep {
			m.Since, m.Weight = &began, 5
		}
		a := replicaSet("a", 1, m, TrafficNew)
		a.Status.AvailableReplicas = 0
		var pods []*corev1.Pod
		if tt.pod == nil {
			a.Status.Conditions = []appsv1.ReplicaSetCondition{{Type: appsv1.ReplicaSetReplicaFailure, Status: corev1.ConditionTrue, Message: tt.says}}
		} else {
			tt.pod.CreationTimestamp.Time, pods = began, []*corev1.Pod{tt.pod}
		}
		after := func(waited time.Duration) string {
			return planned(t, deployment("a", 4, "canary 5% 1h"), began.Add(waited), pods, a, replicaSet("b", 4, nil, "")).Undone
		}
		if early, late := after(899*time.Second), after(900*time.Second); early != "" || !strings.Contains(late, tt.says) {
			t.Errorf("%s: before the deadline %q, at it %q", tt.says, early, late)
		}
	}
}

func TestGauge(t *testing.T) {
	for _, tt := range []struct {
		name                string
		replicas, old, next int32
		weight              int // of the new version; -1: it has no share of its own
		want                string
	}{
		{"a rolling update", 4, 3, 2, -1, "all"},
		{"before the switch", 4, 4, 4, 0, "4 old"},
		{"after the switch", 4, 4, 4, 100, "4 new"},
		{"a small canary", 20, 20, 1, 5, "20 old"},
		{"a canary with more pods than its share needs", 2, 2, 1, 25, "2 old"},
		{"half", 4, 4, 2, 50, "4 new"},
		{"nearly all", 10, 10, 9, 90, "10 new"},
		{"the old version goes", 8, 4, 6, 60, "8 old"},
		{"taken back late", 8, 2, 6, 0, "2 old"},
	} {
		next := replicaSet("new", tt.next, nil, "")
		if tt.weight >= 0 {
			Write(next, &Mark{Stable: "old", Weight: tt.weight}, TrafficNew)
		}
		got := "all"
		if set, pods := Gauge(deployment("new", tt.replicas, ""), []*appsv1.ReplicaSet{replicaSet("old", tt.old, nil, ""), next}); set != nil {
			got = fmt.Sprint(pods, " ", hashOf(set))
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
