package status

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/health"
)

func TestWhatWaitsForASuccessorSaysWhy(t *testing.T) {
	held := func(reason health.Reason, why string) func(*Objects) {
		return func(o *Objects) {
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{
				{Type: health.UpdateHeld, Status: corev1.ConditionTrue, Reason: string(reason), Message: why},
				{Type: appsv1.DeploymentProgressing, Status: corev1.ConditionFalse, Message: "timed out"},
				{Type: health.PreviousRevision, Status: corev1.ConditionTrue, Reason: "abc"},
			}
			o.Revisions = func(metav1.Object) []appsv1.ControllerRevision {
				return []appsv1.ControllerRevision{{ObjectMeta: metav1.ObjectMeta{Name: "web-abc"}, Revision: 4}}
			}
		}
	}
	surge := func(memory string) func(*Objects) {
		return func(o *Objects) {
			next := o.Pods[0].DeepCopy()
			next.Name, next.Spec.NodeName = "web-1-y", ""
			next.Spec.Containers[0].Resources.Requests[corev1.ResourceMemory] = resource.MustParse(memory)
			next.Status = *parse[corev1.PodStatus](`{phase: Pending,
				conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: Insufficient memory}]}`)
			o.Nodes, o.Pods, o.Deployments[0].Status.Replicas = o.Nodes[:1], append(o.Pods, next), 2
		}
	}
	for name, c := range map[string]struct {
		change       func(*Objects)
		id, what, do string
	}{
		"held":            {held(health.MissingObject, "Secret x does not exist"), "/held", "Secret x", "rollout undo deployment web --to-revision=4"},
		"a pull":          {held(health.PullingImage, "web:2 is being pulled"), "/held", "web:2", "wait for the pull"},
		"no room beside":  {surge("600Mi"), "", "is not progressing", `"maxSurge":0`},
		"no room instead": {surge("2Gi"), "", "is not progressing", "lower the pod's resource requests"},
		"the other peer is full": {func(o *Objects) {
			o.Alive = func(peer string) bool { return peer == "b" }
			o.Nodes[1].Status.Allocatable[corev1.ResourceMemory] = resource.MustParse("500Mi")
		}, "", "no other has room for it: b has too little memory", ""},
	} {
		o := site()
		c.change(o)
		got := slices.DeleteFunc(o.Problems(), func(p adminwire.Problem) bool { return strings.HasSuffix(p.ID, "/survival") })
		if len(got) != 1 || got[0].ID != "deployment/shop/web"+c.id || !strings.Contains(got[0].What, c.what) ||
			!strings.Contains(got[0].Do, c.do) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
