package node

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/node/eviction"
)

const ownedPod = `
metadata: {name: web, ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web, uid: rs, controller: true}]}
spec: {containers: [{name: web, image: "localhost/hello:1", resources: {requests: {memory: 64Mi}}}]}
`

// withOtherPeer runs f in a world with the ReplicaSet of [ownedPod] and a peer that could run it, as change leaves them.
// The notes have each eviction that is asked of the API.
func withOtherPeer(t *testing.T, change func(*v1.Node, *appsv1.ReplicaSet), f func(*world)) {
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
	other := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "p2"}, Status: v1.NodeStatus{
		Conditions:  []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
		Allocatable: v1.ResourceList{v1.ResourcePods: resource.MustParse("10"), v1.ResourceMemory: resource.MustParse("1Gi")},
		Images:      []v1.ContainerImage{{Names: []string{"localhost/hello:1"}}},
	}}
	if change != nil {
		change(other, set)
	}
	inWorld(t, func(w *world) {
		w.stop()
		w.client.PrependReactor("create", "pods", func(action clienttesting.Action) (bool, kruntime.Object, error) {
			if action.GetSubresource() == "eviction" {
				w.note("eviction")
			}
			return action.GetSubresource() == "eviction", nil, nil
		})
		w.start()
		f(w)
	}, other, set)
}

func TestPodThatHoldsNothingIsEvictedOnlyForASuccessor(t *testing.T) {
	type node = v1.Node
	type set = appsv1.ReplicaSet
	for name, tt := range map[string]struct {
		change   func(*node, *set)
		manifest string
		moves    int
	}{
		"another peer has room": {nil, ownedPod, 1},
		"its disk is full too": {func(n *node, _ *set) {
			n.Status.Conditions = append(n.Status.Conditions, v1.NodeCondition{Type: v1.NodeDiskPressure, Status: v1.ConditionTrue})
		}, ownedPod, 0},
		"its memory is taken":       {func(n *node, _ *set) { n.Status.Allocatable[v1.ResourceMemory] = resource.MustParse("1Mi") }, ownedPod, 0},
		"it is not ready":           {func(n *node, _ *set) { n.Status.Conditions = nil }, ownedPod, 0},
		"it is cordoned":            {func(n *node, _ *set) { n.Spec.Unschedulable = true }, ownedPod, 0},
		"it lacks the image":        {func(n *node, _ *set) { n.Status.Images = nil }, ownedPod, 0},
		"the template names a node": {func(_ *node, s *set) { s.Spec.Template.Spec.NodeName = "p1" }, ownedPod, 0},
		"the pod is a Job's":        {nil, strings.Replace(ownedPod, "ReplicaSet", "Job", 1), 0},
		"it has an emptyDir":        {nil, strings.Replace(ownedPod, "spec: {", "spec: {volumes: [{name: v, emptyDir: {}}], ", 1), 0},
		"its data is on this host":  {nil, strings.Replace(ownedPod, "spec: {", "spec: {volumes: [{name: v, hostPath: {path: /}}], ", 1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			withOtherPeer(t, tt.change, func(w *world) {
				w.create(tt.manifest)
				w.see(eviction.NodeFSAvailable, 0, 1<<40)
				w.sleep(time.Minute)
				w.expect("web", "Running ready=True web:running")
				if n := strings.Count(w.notes(), "eviction"); n != tt.moves {
					t.Errorf("%d evictions, want %d", n, tt.moves)
				}
			})
		})
	}
}

// The scheduler has put it here in spite of the pressure, and would do so with each successor.
func TestPodThatCameUnderPressureIsNotMoved(t *testing.T) {
	withOtherPeer(t, nil, func(w *world) {
		w.see(eviction.NodeFSAvailable, 0, 1<<40)
		w.sleep(time.Minute)
		w.create(ownedPod)
		w.sleep(time.Minute)
		if strings.Contains(w.notes(), "eviction") {
			t.Error("it is evicted")
		}
	})
}

func TestPodThatExhaustsMemoryTwiceIsMoved(t *testing.T) {
	withOtherPeer(t, nil, func(w *world) {
		w.create(ownedPod)
		w.use(map[string]int64{"web": 600 << 20})
		for evictions := range 2 {
			w.see(eviction.MemoryAvailable, 50<<20, 1<<30)
			w.alarm()
			w.settle()
			w.see(eviction.MemoryAvailable, 600<<20, 1<<30)
			w.sleep(time.Minute)
			if n := strings.Count(w.notes(), "eviction"); n != evictions {
				t.Errorf("%d evictions, want %d", n, evictions)
			}
		}
		w.expect("web", "Running ready=True web:running*2")
	})
}

// The API may take no writes, and go on saying that the pod is ready.
func TestUnreadyPodIsKnownWithoutTheAPI(t *testing.T) {
	inWorld(t, func(w *world) {
		pod := w.create(modest)
		if _, unready := w.agent.UnreadyPod(pod.UID); unready {
			t.Error("a pod that runs is not ready")
		}
		w.agent.worker(pod.UID).evict("full", hardGrace, nil, nil)
		w.settle()
		if actual, unready := w.agent.UnreadyPod(pod.UID); !unready || actual.Reason != evicted {
			t.Errorf("an evicted pod: %v, %+v", unready, actual)
		}
	})
}
