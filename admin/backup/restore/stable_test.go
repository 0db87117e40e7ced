package restore

import (
	"fmt"
	"testing"
)

func TestADeploymentGetsTheVersionThatServed(t *testing.T) {
	const objects = `apiVersion: apps/v1, kind: Deployment, metadata: {name: app, uid: d, annotations: {rookery.io/%s}},
  spec: {template: {metadata: {labels: {v: new}}}};
apiVersion: apps/v1, kind: ReplicaSet,
  metadata: {name: app-a, uid: a, labels: {pod-template-hash: a}, ownerReferences: [{uid: d, controller: true}]},
  spec: {replicas: 1, template: {metadata: {labels: {v: old, pod-template-hash: a}}}};
apiVersion: apps/v1, kind: ReplicaSet,
  metadata: {name: app-b, uid: b, labels: {pod-template-hash: b}, ownerReferences: [{uid: d, controller: true}],
    annotations: {rookery.io/rollout: '{"hash": "b", "stable": "a", %s}'}},
  spec: {replicas: 1, template: {metadata: {labels: {v: new, pod-template-hash: b}}}}`
	for name, c := range map[string]struct{ way, mark, want string }{
		"undone":   {"undo: auto", `"undone": "it has crashed"`, "old"},
		"rolling":  {"undo: auto", `"weight": 0`, "new"},
		"canary":   {"update: canary 5%", `"weight": 5`, "old"},
		"passed":   {"update: canary 5%", `"passed": true`, "new"},
		"switched": {"update: blue-green", `"weight": 100`, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			plan, err := s.restore(savedObjects(t, fmt.Sprintf(objects, c.way, c.mark)), Request{})
			must(t, err)
			got := fmt.Sprint(field(s.get(plan, "app"), "spec", "template", "metadata", "labels"))
			if note := plan.Steps[0].Note; got != "map[v:"+c.want+"]" || (note != "") != (c.want == "old") {
				t.Errorf("its pods get the labels %s, and the plan says %q", got, note)
			}
		})
	}
}
