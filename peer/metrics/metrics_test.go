package metrics

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestObserve(t *testing.T) {
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for _, at := range []string{"h1", "h2"} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: at}, Spec: corev1.PodSpec{NodeName: at}}
		pod.Status.Phase = corev1.PodRunning
		if err := pods.Add(pod); err != nil {
			t.Fatal(err)
		}
	}
	raft := raftstore.Status{Name: "h1", Leader: "h1", Voters: []string{"h1", "h2", "h3"}, Missing: []string{"h3"}}
	m := New(Config{
		Self: "h1", Pods: corelisters.NewPodLister(pods), Raft: func() raftstore.Status { return raft },
		Members: clustertest.Gossip{
			{Name: "h1", Self: true, State: cluster.StateAlive}, {Name: "h2", State: cluster.StateAlive},
			{Name: "h3", State: cluster.StateDead},
		}.Snapshot,
		Behind:   func(cluster.Member) uint64 { return 4 },
		Refusals: func() apiserver.Refusals { return apiserver.Refusals{} },
	})
	o := m.observe()
	if !o.leader || !o.quorum || o.peers[cluster.StateAlive] != 2 ||
		fmt.Sprint(o.behind, o.podsByPhase) != "map[h2:4] map[Running:1]" {
		t.Errorf("%+v", o)
	}
	if raft.Missing = []string{"h2", "h3"}; m.observe().quorum {
		t.Error("one of three voters is a quorum")
	}
}
