package consoleapi

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

// canary is revision 2 with a mark, against revision 1.
func canary(t *testing.T, m *rollout.Mark) steer.Update {
	u := steer.Update{Deployment: &appsv1.Deployment{}}
	u.Annotations = map[string]string{rollout.UpdateAnnotation: "canary 10% 1m, 50%"}
	for _, n := range []string{"1", "2"} {
		set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{
			Name: n, Labels: map[string]string{"pod-template-hash": n},
			Annotations: map[string]string{"deployment.kubernetes.io/revision": n},
		}}
		set.Spec.Template.Spec.Hostname = n
		u.Spec.Template, u.Sets = set.Spec.Template, append(u.Sets, set)
	}
	rollout.Write(u.Sets[1], m, "")
	var err error
	if u.Way, err = rollout.ParseWay(u.Annotations); err != nil {
		t.Fatal(err)
	}
	u.Next, u.Stable = rollout.Attempt(u.Deployment, u.Sets, u.Way)
	return u
}

func TestState(t *testing.T) {
	noon := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	for want, m := range map[string]*rollout.Mark{
		"[pause]":                             nil,
		"[promote abort pause] waiting 00:00": {Stable: "1"},
		"[promote abort pause] running 12:01": {Stable: "1", Since: &noon},
		"[promote abort pause] running 00:00": {Stable: "1", Since: &noon, Step: 1},
		"[promote abort resume] paused 00:00": {Stable: "1", Since: &noon, Paused: true},
		"[retry pause] taken-back 00:00":      {Stable: "1", Undone: "it crashes"},
	} {
		s := stateOf(canary(t, m))
		got := fmt.Sprint(s.Actions)
		if s.Attempt != nil {
			got += " " + s.Attempt.State + " " + s.Attempt.Ends.Format("15:04")
		}
		if got != want || s.Strategy != "canary" {
			t.Errorf("%s %s, want %s", s.Strategy, got, want)
		}
	}
}

func TestAStepIsPromotedOnce(t *testing.T) {
	first := seen{Revision: new(int64(2)), Step: new(0)}
	if err := first.check(canary(t, &rollout.Mark{Stable: "1"})); err != nil {
		t.Errorf("at the step that was seen: %v", err)
	}
	if first.check(canary(t, &rollout.Mark{Stable: "1", Step: 1})) == nil || first.check(canary(t, nil)) == nil {
		t.Error("a verb is let through although the update has moved on")
	}
}
