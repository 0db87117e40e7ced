package rebalance

import (
	"fmt"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// failedOver has a project on b whose two services share a claim. The folder of one is on a.
func failedOver(t *testing.T) *world {
	w := newWorld(t)
	w.claim("data", volume.KindReplicated, "a")
	w.deploy("db", "b", w.claim("db", volume.KindReplicated, "a"))
	w.deploy("app", "b", `volumes: [{persistentVolumeClaim: {claimName: data}}, {persistentVolumeClaim: {claimName: db}}]`)
	for _, claim := range w.Claims {
		claim.Namespace = "shop"
	}
	for _, pod := range w.Pods {
		pod.Namespace = "shop"
	}
	folder.Status{Peer: "a", State: folder.Attached}.Set(w.Claims[0])
	return w
}

// returns are the times at which one is submitted, if the leader looks only when it asks to.
func (w *world) returns(within time.Duration, begins bool) (at []time.Duration) {
	for start := w.now; w.now.Sub(start) < within; {
		step := w.leader.Next(w.Facts, State{}, w.now)
		if r := step.Return; r != nil {
			if at = append(at, w.now.Sub(start)); r.Namespace != "shop" || r.Claim != "data" || r.To != "a" {
				w.t.Errorf("got %+v", r)
			} else if begins {
				w.leader.Begun(r)
			}
		}
		if step.Wake == 0 {
			break
		}
		w.now = w.now.Add(step.Wake)
	}
	return at
}

func TestAProjectReturnsToItsFolder(t *testing.T) {
	const never, noneInSync = "[]", `{"history": [{"primary": "b"}]}`
	for name, c := range map[string]struct {
		change func(*world)
		want   string
	}{
		"once the peer is steady": {func(*world) {}, "[5m0s]"},
		"also when it is stopped": {func(w *world) { w.Pods = nil }, "[5m0s]"},
		"in its window": {func(w *world) {
			patch(w, w.Deployments[0], `metadata: {annotations: {%s: "00:40-00:50"}}`, windowAnnotation)
		}, "[40m0s]"},
		"after a restart":               {func(w *world) { patch(w, w.Pods[0], `status: {containerStatuses: [{restartCount: 1}]}`) }, "[7m0s]"},
		"moved from its former folder":  {func(w *world) { w.Volumes[0].Annotations[folder.MovedFromAnnotation] = "c" }, "[5m0s]"},
		"moved away on purpose":         {func(w *world) { w.Volumes[0].Annotations[folder.MovedFromAnnotation] = "a" }, never},
		"rebalancing is off":            {func(w *world) { w.leader = NewLeader(0) }, never},
		"a service opts out":            {func(w *world) { patch(w, w.Deployments[0], `metadata: {annotations: {%s: "off"}}`, Annotation) }, never},
		"a copy is behind":              {func(w *world) { w.Volumes[1].Annotations[volume.StateAnnotation] = noneInSync }, never},
		"the peer is cordoned":          {func(w *world) { w.Nodes[0].Spec.Unschedulable = true }, never},
		"it lacks the image":            {func(w *world) { w.Nodes[0].Status.Images = nil }, never},
		"it is under pressure":          {func(w *world) { underPressure(w.Nodes[0]) }, never},
		"it is full":                    {func(w *world) { patch(w, w.Nodes[0], `status: {allocatable: {pods: 1}}`) }, never},
		"a service has written nothing": {composed("", nil), "[5m0s]"},
		"a service has written a file":  {composed("/notes", nil), never},
		"a service has an emptyDir": {func(w *world) {
			tmp := w.template("", emptyDir).Spec.Volumes
			w.Pods[0].Spec.Volumes = append(w.Pods[0].Spec.Volumes, tmp...)
		}, never},
		"a Secret is gone":           {func(w *world) { w.Lacks = secretIsGone }, never},
		"a service cannot run there": {func(w *world) { patch(w, w.Pods[0], `spec: {nodeSelector: {host: b}}`) }, never},
		"a service is not ready":     {func(w *world) { w.Pods[0].Status.Conditions = nil }, never},
		"it is under way":            {func(w *world) { w.Volumes[0].Annotations[volume.TargetAnnotation] = "a" }, never},
		"folders on two peers":       {func(w *world) { folder.Status{Peer: "b", State: folder.Attached}.Set(w.Claims[1]) }, never},
		"the project is down":        {func(w *world) { folder.Status{Peer: "a", State: folder.Released}.Set(w.Claims[0]) }, never},
	} {
		w := failedOver(t)
		c.change(w)
		if at := w.returns(45*time.Minute, true); fmt.Sprint(at) != c.want {
			t.Errorf("%s: at %v, want %s", name, at, c.want)
		}
	}
}

func TestAReturnIsRetried(t *testing.T) {
	if at := failedOver(t).returns(6*time.Minute, false); fmt.Sprint(at) != "[5m0s 5m30s]" {
		t.Errorf("one that is refused: at %v", at)
	}
	w := failedOver(t)
	if at := w.returns(24*time.Hour, true); len(at) != 5 || w.leader.Idle() {
		t.Errorf("one that fails: at %v", at)
	}
	w.Nodes[0].Status.NodeInfo.BootID = "next"
	if at := w.returns(10*time.Minute, true); len(at) != 1 {
		t.Errorf("after a reboot: at %v", at)
	}
}

func TestAMoveByAUserDoesNotDelayTheNextReturn(t *testing.T) {
	w := failedOver(t)
	w.leader.Next(w.Facts, State{}, w.now)
	w.now = w.now.Add(5 * time.Minute)
	w.leader.Begun(w.leader.Next(w.Facts, State{}, w.now).Return)
	w.Volumes[0].Annotations[folder.MovedFromAnnotation] = "a"
	w.leader.Next(w.Facts, State{}, w.now)
	delete(w.Volumes[0].Annotations, folder.MovedFromAnnotation)
	if at := w.returns(10*time.Minute, true); len(at) != 1 {
		t.Errorf("at %v", at)
	}
}
