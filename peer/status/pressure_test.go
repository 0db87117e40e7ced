package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

func TestPressure(t *testing.T) {
	for _, tt := range []struct {
		state     string
		condition corev1.NodeConditionType
		status    corev1.ConditionStatus
		want      string
	}{
		{admin.Alive, corev1.NodeDiskPressure, corev1.ConditionTrue, "peer b is short of disk space"},
		{admin.Alive, corev1.NodeMemoryPressure, corev1.ConditionTrue, "peer b is short of memory"},
		{admin.Alive, corev1.NodeDiskPressure, corev1.ConditionFalse, ""},
		{admin.Alive, corev1.NodeReady, corev1.ConditionTrue, ""},
		{admin.Dead, corev1.NodeDiskPressure, corev1.ConditionTrue, "does not answer"},
	} {
		node := &corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: tt.condition, Status: tt.status}}}}
		node.Name = "b"
		peers := []admin.PeerInfo{{Name: "witness", State: admin.Alive}, {Name: "b", State: tt.state}}
		f := Facts{Nodes: []*corev1.Node{node}, Status: admin.Status{Quorum: true, Peers: peers}}
		got := append(f.peers(), f.pressure()...)
		if len(got) != min(1, len(tt.want)) || len(got) > 0 && !strings.Contains(got[0].What, tt.want) {
			t.Errorf("it says %v, want %q", got, tt.want)
		}
	}
}
