package abilities

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/node/placement/successor"
)

func TestStranded(t *testing.T) {
	for _, c := range []struct {
		why, pods string // each NODE:KIND, with 2 of a node's 3 GiB
		cordoned  bool
		want      bool
	}{
		{"there is room", "a:db", false, false},
		{"the others are cordoned", "a:db", true, true},
		{"the others are full", "a:db b:web c:web", false, true},
		{"there is room for one of two", "a:db a:db b:web", false, true},
		{"a pod without a lease is not killed", "a:web", true, false},
	} {
		var site successor.Site
		for _, name := range []string{"a", "b", "c"} {
			node := &corev1.Node{}
			node.Name, node.Spec.Unschedulable = name, c.cordoned
			node.Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("9"), "memory": resource.MustParse("3Gi")}
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			site.Nodes = append(site.Nodes, node)
		}
		for i, word := range strings.Fields(c.pods) {
			node, kind, _ := strings.Cut(word, ":")
			pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: node, Containers: make([]corev1.Container, 1)}}
			pod.Name = fmt.Sprint(kind, i)
			pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"memory": resource.MustParse("2Gi")}
			site.Pods = append(site.Pods, pod)
		}
		if got := stranded(site, "a", func(pod *corev1.Pod) bool { return strings.HasPrefix(pod.Name, "db") }); got != c.want {
			t.Errorf("%s: %v", c.why, got)
		}
	}
}
