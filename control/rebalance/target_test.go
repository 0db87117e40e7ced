package rebalance

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

// underPressure sets the condition alone: its taint comes later, and a pod may tolerate that.
func underPressure(node *corev1.Node) {
	short := corev1.NodeCondition{Type: corev1.NodeDiskPressure, Status: corev1.ConditionTrue}
	node.Status.Conditions = append(node.Status.Conditions, short)
}

func secretIsGone(*corev1.Pod) error { return errors.New("the Secret login does not exist") }

func TestAMoveStopsNoPodThatCouldNotStartAgain(t *testing.T) {
	for told, happens := range map[string]setup{
		"a has DiskPressure":          func(w *world) { underPressure(w.Nodes[0]) },
		"a does not have the image":   func(w *world) { w.Nodes[0].Status.Images = nil },
		"a has reached its pod limit": nodeA(`status: {allocatable: {pods: 0}}`),
		"Secret login does not exist": func(w *world) { w.Lacks = secretIsGone },
	} {
		t.Run(told, func(t *testing.T) {
			w := newWorld(t)
			w.leader = NewLeader(0)
			database("replicated", "a")(w)
			w.ask()
			w.until(func() bool { return w.Volumes[0].Annotations[volume.TargetAnnotation] == "a" })
			happens(w)
			w.pass(time.Minute)
			w.expect("0,2,1+0", told)
		})
	}
}

func TestNoPodMovesToAPeerUnderPressure(t *testing.T) {
	w := newWorld(t)
	web("", "")(w)
	conditions := w.Nodes[0].Status.Conditions
	underPressure(w.Nodes[0])
	w.pass(time.Hour)
	w.expect("0,2,1+0")
	w.Nodes[0].Status.Conditions = conditions
	w.pass(time.Minute)
	w.expect("1,1,1+0")
}

func TestReturnObstacle(t *testing.T) {
	for want, change := range map[string]setup{
		"<nil>": func(*world) {},
		"pod app-0 could not start there: a has DiskPressure":            func(w *world) { underPressure(w.Nodes[0]) },
		"pod app-0 could not start there: a does not have the image app": func(w *world) { w.Nodes[0].Status.Images = nil },
		"pod db-0 could not start there: a has reached its pod limit":    nodeA(`status: {allocatable: {pods: 1}}`),
	} {
		w := failedOver(t)
		change(w)
		if got := fmt.Sprint(ReturnObstacle(w.Facts, w.Claims[0], "a")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAFileWrittenDuringAMoveCancelsIt(t *testing.T) {
	w := newWorld(t)
	web("", "", composed("", nil))(w)
	w.until(func() bool { return w.state().Active != nil })
	w.Written = func(*corev1.Pod) (string, error) { return "/notes", nil }
	w.pass(time.Hour)
	w.expect("0,2,1+0")
}
