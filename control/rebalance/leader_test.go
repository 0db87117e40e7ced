package rebalance

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestItBeginsWhenTheNodeIsSteadyAndThenRests(t *testing.T) {
	w := newWorld(t)
	singles("bbbccc")(w)
	w.pass(steady - time.Second)
	w.Nodes[0].Status.NodeInfo.BootID = "again"
	w.pass(steady - time.Second)
	w.expect("0,3,3+0")
	w.pass(time.Minute)
	w.expect("2,2,2+0", "Rebalanced")
	w.pass(retryAfter)
	writes := w.writes
	singles("cccc")(w) // no machine has returned
	w.pass(24 * time.Hour)
	if step := w.lead(false); w.writes != writes || step.Wake != 0 || !w.leader.Idle() {
		t.Errorf("at rest: %d writes, wakes in %s, idle %t", w.writes-writes, step.Wake, w.leader.Idle())
	}
}

func TestNoPodMovesTwiceWhenTwoNodesReturn(t *testing.T) {
	w := newWorld(t)
	singles("cccccc")(w)
	w.Nodes[1].Spec.Unschedulable = true
	w.pass(2 * time.Minute)
	w.Nodes[1].Spec.Unschedulable = false
	w.pass(4 * time.Minute)
	w.expect("2,0,4+0")
	w.pass(2 * time.Minute)
	w.expect("2,2,2+0")
}

func TestARestoredSiteSpreadsOnceWithItsVolumes(t *testing.T) {
	restored := func(nodes int) *world {
		w := newWorld(t)
		database(volume.KindReplicated, "a")(w)
		w.stored = State{Restored: &Restored{Node: "b", Nodes: nodes}}.In(nil)
		w.pass(steady + time.Hour)
		w.expect("1,1,1+0", "Rebalanced")
		return w
	}
	if restored(3).state().Restored != nil {
		t.Error("all nodes have their share, and pods would still be stopped unasked")
	}
	w := restored(4)
	if w.state().Restored == nil {
		t.Error("it does not wait for the fourth node")
	}
	if w.pass(spreadTime); w.state().Restored != nil {
		t.Error("it waits for ever")
	}
}

func TestItWaitsForABudget(t *testing.T) {
	w := newWorld(t)
	web("", "", budget(0))(w)
	w.pass(time.Hour)
	w.expect("0,2,1+0")
	w.Budgets[0].Status.DisruptionsAllowed = 1
	w.pass(time.Minute)
	w.expect("1,1,1+0")
}

func TestAPodThatCrashesStays(t *testing.T) {
	w := newWorld(t)
	singles("bbc")(w)
	for crashes := range int32(15) {
		for _, pod := range w.Pods {
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{RestartCount: crashes + 1}}
		}
		w.pass(time.Minute)
	}
	w.expect("0,2,1+0")
	w.pass(calm + time.Minute)
	w.expect("1,1,1+0")
}

func TestAPodThatIsNotReadyIsTakenBack(t *testing.T) {
	for _, strategy := range []string{"", recreate} {
		w := newWorld(t)
		web("", strategy)(w)
		w.broken = "a"
		w.pass(steady + 2*time.Minute)
		w.expect("0,2,1+0", "RebalanceFailed", "cannot be pulled: no route")
		if strategy == "" && (w.named("web-0") == nil || w.named("web-1") == nil) {
			t.Error("the old pod has not stayed")
		}
		w.broken, w.leader = "", NewLeader(steady)
		w.pass(retryAfter - time.Minute)
		w.expect("0,2,1+0")
		w.pass(2 * time.Minute)
		w.expect("1,1,1+0")
	}
}

func TestInTheMiddleOfAMove(t *testing.T) {
	forbidden := apierrors.NewForbidden(corev1.Resource("pods"), "web", errors.New("exceeded quota"))
	for name, c := range map[string]struct {
		happens      setup
		spread, told string
	}{
		"scaled to 0":       {func(w *world) { *w.Deployments[0].Spec.Replicas = 0; w.Deployments[0].Generation++ }, "0,0,0+0", "was changed"},
		"updated":           {func(w *world) { w.Deployments[0].Generation++ }, "0,2,1+0", "was changed"},
		"cordoned":          {nodeA(`spec: {unschedulable: true}`), "0,2,1+0", "cordoned"},
		"old pod deleted":   {func(w *world) { end(w.named("web-0")) }, "1,1,1+0", "Rebalanced"},
		"successor deleted": {func(w *world) { end(w.Pods[3]) }, "0,2,1+0", "replacement was deleted"},
		"successor failed":  {func(w *world) { patch(w, &w.Pods[3].Status, `{phase: Failed, reason: OutOfmemory}`) }, "0,2,1+0", "OutOfmemory"},
		"refused":           {func(w *world) { w.leader.Refused(forbidden) }, "0,2,1+0", "exceeded quota"},
		"new leader":        {func(w *world) { w.leader = NewLeader(steady) }, "1,1,1+0", "Rebalanced"},
		"switched off":      {func(w *world) { w.leader = NewLeader(0) }, "0,2,1+0", "is off"},
		"state deleted":     {func(w *world) { w.stored = nil }, "1,1,1+0", "Rebalanced"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			web("", "")(w)
			w.until(func() bool { a := w.state().Active; return a != nil && a.Created })
			w.expect("1,2,1+0")
			c.happens(w)
			w.pass(time.Minute)
			w.expect(c.spread, c.told)
		})
	}
}

func TestAVolumeMovesOnlyWhenAsked(t *testing.T) {
	for _, after := range []time.Duration{0, steady} {
		w := newWorld(t)
		w.leader = NewLeader(after)
		database("replicated", "a")(w)
		notes := w.Volumes[0].Annotations
		w.pass(time.Hour)
		w.ask()
		w.until(func() bool { return notes[volume.TargetAnnotation] == "a" })
		w.interrupt()
		w.pass(time.Minute)
		w.expect("0,2,1+0", "interrupted")
		if notes[volume.TargetAnnotation] != "" {
			t.Error("the volume still has a target")
		}
		w.ask()
		w.pass(time.Minute)
		w.expect("1,1,1+0")
		if s := w.state(); s.Requested() || s.Request.Results[0].Outcome != Moved || notes[volume.HomeAnnotation] != "a" {
			t.Errorf("request %+v, volume %v", s.Request, notes)
		}
	}
}

func TestALongCopyIsAwaitedAndARestoreEndsTheMove(t *testing.T) {
	w := newWorld(t)
	database("replicated", "a")(w)
	notes := w.Volumes[0].Annotations
	notes[volume.StateAnnotation] = `{"history":[{"number":1,"primary":"b"}]}`
	w.pass(time.Minute)
	w.ask()
	if w.pass(2 * time.Hour); notes[volume.TargetAnnotation] != "a" {
		t.Errorf("during the copy the volume has %v", notes)
	}
	notes[volume.RestoreAnnotation] = "b/kept/1/"
	w.pass(time.Minute)
	w.expect("0,2,1+0", "is being restored")
}

func TestAWrongAnnotationIsToldOnce(t *testing.T) {
	w := newWorld(t)
	web("", `metadata: {annotations: {rookery.io/rebalance: "false"}}`)(w)
	w.pass(time.Hour)
	if w.expect("0,2,1+0", `is "false"`); len(w.events) != 1 {
		t.Errorf("events: %q", w.events)
	}
}

// The new nodes would take all that b has too many, after many minutes of planning.
func TestHundredsOfNewNodesDoNotHoldUpASteadyOne(t *testing.T) {
	w := newWorld(t)
	w.deploy("web", strings.Repeat("b", 1000)+strings.Repeat("a", 50), "")
	w.Nodes = w.Nodes[:2]
	w.leader.Next(w.Facts, State{}, w.now)
	for i := range 400 {
		node := w.Nodes[0].DeepCopy()
		node.Name = fmt.Sprint("new-", i)
		w.Nodes = append(w.Nodes, node)
	}
	step := w.leader.Next(w.Facts, State{}, w.now.Add(steady))
	if step.State == nil || step.State.Active.To != "a" {
		t.Errorf("the step is %+v, want a move to a", step)
	}
}
