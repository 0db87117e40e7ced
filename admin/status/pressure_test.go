package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

func TestPressure(t *testing.T) {
	for _, tt := range []struct {
		state     string
		condition corev1.NodeConditionType
		status    corev1.ConditionStatus
		want      string
	}{
		{adminapi.Alive, corev1.NodeDiskPressure, corev1.ConditionTrue, "peer b is short of disk space"},
		{adminapi.Alive, corev1.NodeMemoryPressure, corev1.ConditionTrue, "peer b is short of memory"},
		{adminapi.Alive, corev1.NodeDiskPressure, corev1.ConditionFalse, ""},
		{adminapi.Alive, corev1.NodeReady, corev1.ConditionTrue, ""},
		{adminapi.Dead, corev1.NodeDiskPressure, corev1.ConditionTrue, "does not answer"},
	} {
		node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: tt.condition, Status: tt.status}}}}
		node.Name = "b"
		peers := []adminapi.PeerInfo{{Name: "witness", State: adminapi.Alive}, {Name: "b", State: tt.state}}
		f := Facts{Nodes: []*corev1.Node{node}, Status: adminapi.Status{Quorum: true, Peers: peers}}
		got := append(f.peers(), f.pressure()...)
		if len(got) != min(1, len(tt.want)) || len(got) > 0 && !strings.Contains(got[0].What, tt.want) {
			t.Errorf("it says %v, want %q", got, tt.want)
		}
	}
}

func TestEvictedPodCountsUntilItIsReplaced(t *testing.T) {
	pod := func(created int64, status corev1.PodStatus) *corev1.Pod {
		return &corev1.Pod{Status: status, ObjectMeta: metav1.ObjectMeta{
			CreationTimestamp: metav1.Unix(created, 0),
			OwnerReferences:   []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "web", Controller: new(true)}},
		}}
	}
	ready := corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	pods := []*corev1.Pod{pod(1, ready), pod(1, corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}), pod(2, ready)}
	for n, want := range map[int]int{2: 1, 3: 2} {
		if got := Pods(pods[:n], time.Unix(3, 0), func(*corev1.Pod) string { return "" }); got.Ready != want || got.Total != 2 {
			t.Errorf("%d of %d are ready, want %d of 2", got.Ready, got.Total, want)
		}
	}
}
