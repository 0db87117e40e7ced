package status

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestLifecycleOfDocker(t *testing.T) {
	const told = `conditions: [{type: state.rookery.io/web, reason: `
	for _, tt := range []struct{ name, status, what, do string }{
		{"done", told + `Exited}], containerStatuses: [{name: web, state: {terminated: {exitCode: 0}}}]`, "", ""},
		{"failed", told + `Exited}], containerStatuses: [{name: web, state: {terminated: {exitCode: 3, reason: Error}}}]`,
			"web exits with code 3, and is not restarted", "rookery compose up"},
		{"unhealthy", told + `Unhealthy, message: "no\nway"}], containerStatuses: [{name: web, state: {running: {}}}]`,
			"web fails its health check: no way", "describe pod"},
		{"starting", told + `Starting}], containerStatuses: [{name: web, state: {running: {}}}]`,
			"waits for the health check of web to pass", ""},
		{"pinned", `conditions: [{type: PodScheduled, status: "False", reason: Unschedulable, message: 0/3 nodes}]`,
			"it is pinned, and waits until c is back: it uses /srv/media", ""},
		{"gated", `conditions: [{type: PodScheduled, status: "False", reason: SchedulingGated, message: waits for Job seed to complete}]`,
			"pod web-1-x waits for Job seed to complete", ""},
	} {
		o := site()
		o.Services = nil
		pod := unready(o, time.Hour)
		pod.Annotations = map[string]string{podoptions.Annotation: "{}"}
		pod.Status = *parse[corev1.PodStatus]("{phase: Running, %s}", tt.status)
		switch tt.name {
		case "gated":
			pod.Spec.NodeName, pod.Spec.SchedulingGates = "", []corev1.PodSchedulingGate{{Name: podoptions.Gate}}
		case "pinned":
			o.Alive = func(peer string) bool { return peer != "c" }
			pod.Spec = *parse[corev1.PodSpec](`{containers: [{name: web}], volumes: [{name: m, hostPath: {path: /srv/media}}],
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [
    {key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}}`, "c")
		case "done":
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{
				{Type: appsv1.DeploymentProgressing, Status: corev1.ConditionFalse, Message: "timed out"},
			}
		}
		problems := o.Problems()
		if tt.what == "" && len(problems) == 0 {
			continue
		}
		if tt.what == "" || len(problems) != 1 || !strings.Contains(problems[0].What, tt.what) || !strings.Contains(problems[0].Do, tt.do) {
			t.Errorf("%s: %+v", tt.name, problems)
		}
	}
}
