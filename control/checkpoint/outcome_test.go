package checkpoint

import (
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// second is a time in the stories below, whose Checkpoint is taken at 0.
func second(n int) metav1.Time { return metav1.NewTime(time.Unix(1_800_000_000+int64(n), 0)) }

func takenCheckpoint() *Checkpoint {
	return &Checkpoint{
		ObjectMeta: metav1.ObjectMeta{CreationTimestamp: second(-5)},
		Spec: Spec{Workloads: []Workload{
			{Kind: "Deployment", Name: "web", Revision: "v1"}, {Kind: "Deployment", Name: "db", Revision: "v1"},
			{Kind: "Deployment", Name: "added"},
		}},
		Status: Status{Phase: Taken, TakenAt: second(0), Volumes: []Volume{{Claim: "data"}}, Outcome: Observed{Tracked: true, Jobs: []string{"migrate"}}},
	}
}

// podOf reads "web v2 ready@21 0-1 20-": the workload and its version, the pod's condition and since when, and the runs of
// its container. The status has only what a real one has.
func podOf(t *testing.T, text string) *corev1.Pod {
	number := func(text string) int {
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	words := strings.Fields(text)
	owner := metav1.OwnerReference{Kind: "ReplicaSet", Name: words[0] + "-" + words[1], Controller: new(true)}
	if words[1] == "job" {
		owner.Kind, owner.Name = "Job", words[0]
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Name: words[0], UID: types.UID(owner.Name), OwnerReferences: []metav1.OwnerReference{owner}, CreationTimestamp: second(0),
		Labels: map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: words[1]},
	}}
	pod.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	if len(words) == 2 {
		return pod
	}
	state, since, _ := strings.Cut(words[2], "@")
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, LastTransitionTime: second(number(since))}}
	if state == "ready" {
		pod.Status.Conditions[0].Status = corev1.ConditionTrue
	}
	c := corev1.ContainerStatus{RestartCount: int32(len(words) - 4)}
	for _, run := range words[3:] {
		if from, to, _ := strings.Cut(run, "-"); to == "" {
			c.State = corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: second(number(from))}}
		} else {
			c.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{}}
			c.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{StartedAt: second(number(from)), FinishedAt: second(number(to))}
		}
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{c}
	return pod
}

func TestOutcome(t *testing.T) {
	type look struct {
		at   int
		pods string // separated by commas
	}
	for _, tt := range []struct {
		name, want string
		looks      []look
	}{
		{"a pod that waits", "", []look{{60, "web v2"}}},
		{"a probe that never passes", "started", []look{{300, "web v2 unready@0 0-90 100-190 210-"}}},
		{"no probe, and ready until each crash", "started", []look{
			{1, "web v2 ready@0 0-"}, {3, "web v2 unready@2 0-2"}, {13, "web v2 ready@12 0-2 12-"},
			{15, "web v2 unready@14 0-2 12-14"}, {40, "web v2 unready@36 0-2 12-14 34-36"},
		}},
		{"a slow start is not serving", "started", []look{{1, "web v2 unready@0 0-"}, {62, "web v2 ready@60 0-"}}},
		{"ready for 10 s", "started served", []look{{12, "web v2 ready@1 0-"}, {20, "web v2 unready@15 0-15"}}},
		{"a long run while no leader looked", "started served", []look{{1, "web v2 ready@0 0-"}, {40, "web v2 unready@30 0-30"}}},
		{"runs that are not on record", "started served", []look{
			{1, "web v2 ready@0 0-"}, {60, "web v2 unready@52 0-30 40-41 51-52"},
		}},
		{"a probe that failed unseen", "started served", []look{{2, "web v2 ready@1 0-"}, {40, "web v2 unready@30 0-"}}},
		{"a peer whose clock is ahead", "started served", []look{{2, "web v2 ready@500 500-"}}},
		{"an unchanged database", "started old", []look{{30, "web v2 unready@0 0-1, db v1 ready@0 0-"}}},
		{"the old version beside the new one", "started old", []look{{5, "web v2 unready@0 0-1, web v1 ready@0 0-"}}},
		{"the old version that has gone at once", "started old", []look{
			{2, "web v2 unready@0 0-, web v1 ready@0 0-"}, {30, "web v2 unready@0 0-9"},
		}},
		{"the old version that has served for a while", "started old", []look{
			{12, "web v2 unready@0 0-, web v1 ready@0 0-"}, {30, "web v2 unready@0 0-20"},
		}},
		{"another user of the volume", "started old other", []look{{5, "web v2 unready@0 0-1, other v1 ready@0 0-"}}},
		{"a long migration is not serving", "started", []look{{60, "migrate job ready@0 0-, web v2"}}},
		{"a migration beside the old version", "started old", []look{{60, "migrate job unready@5 0-5, web v1 ready@0 0-"}}},
		{"the old version that has served during a migration", "started old", []look{
			{60, "migrate job ready@0 0-, web v1 ready@0 0-"}, {70, "web v2 unready@0 65-66"},
		}},
		{"and is stopped for a new one that never comes", "started old", []look{
			{60, "migrate job ready@0 0-, web v1 ready@0 0-"}, {70, "migrate job unready@0 0-65"},
		}},
		{"an added workload that fails", "started old", []look{{60, "added v1 unready@0 0-1, web v1 ready@0 0-"}}},
		{"after a day", "started old", []look{{90_000, "web v2 unready@0 0-1"}}},
	} {
		cp, o := takenCheckpoint(), Outcome{}
		for _, l := range tt.looks {
			var pods []*corev1.Pod
			for text := range strings.SplitSeq(l.pods, ",") {
				pods = append(pods, podOf(t, text))
			}
			cp.Status.Outcome, o = cp.Observe(pods, second(l.at).Time)
		}
		want := Outcome{
			Taken: true, Started: strings.Contains(tt.want, "started"),
			Served: strings.Contains(tt.want, "served"), OldServes: strings.Contains(tt.want, "old"),
		}
		if strings.Contains(tt.want, "other") {
			want.Other = "other"
		}
		if !reflect.DeepEqual(o, want) || o.Disposable() != (tt.want == "started") {
			t.Errorf("%s: %+v, want %q", tt.name, o, tt.want)
		}
	}
}

// A renamed workload is a changed one, so that the database beside it is not taken for the old version.
func TestOutcomeOfARename(t *testing.T) {
	db := podOf(t, "db v1 ready@0 0-")
	db.Spec.Volumes = nil
	pods := []*corev1.Pod{podOf(t, "added v1 unready@0 0-1"), db}
	cp := takenCheckpoint()
	if cp.Status.Outcome, _ = cp.Observe(pods, second(30).Time); !cp.GroupOf("Deployment", "added").GoesBack(IfUnserved) {
		t.Errorf("it is %+v", cp.Groups())
	}
}

func TestDataRevision(t *testing.T) {
	web := Workload{Kind: "Deployment", Name: "web"}
	h := History{Versions: []Version{{Revision: "v3"}, {Revision: "v2"}, {Revision: "v1"}}}
	unstarted, started, restored := takenCheckpoint(), takenCheckpoint(), takenCheckpoint()
	started.Status.Outcome.Started, restored.Status.Outcome.Started, restored.Status.Phase = true, true, Released
	dataOnly := *restored
	dataOnly.Spec.Restore = &Request{DataOnly: true}
	for _, tt := range []struct {
		name, pod string
		last      *Checkpoint
		want      string
	}{
		{"the one that serves", "web v2 ready@0 0-", restored, "v2"},
		{"else the newest", "web v2 unready@0 0-", nil, "v3"},
		{"not one that never ran", "web v3", unstarted, "v1"},
		{"one that ran and failed", "web v3", started, "v3"},
		{"the one whose data is back", "web v3", restored, "v1"},
		{"not if the data alone went back", "web v3", &dataOnly, "v3"},
	} {
		if have := h.DataRevision(web, tt.last, []*corev1.Pod{podOf(t, tt.pod)}); have != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, have, tt.want)
		}
	}
}
