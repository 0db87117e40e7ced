package restore

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// savedObjects is a backup of YAML objects, without their outer braces and with semicolons between them.
func savedObjects(t *testing.T, objects string) *Contents {
	from := saved(t, false)
	from.objects = nil
	for text := range strings.SplitSeq(objects, ";") {
		value, err := yaml.YAMLToJSON([]byte("{" + text + "}"))
		must(t, err)
		obj, err := decode(value)
		must(t, err)
		obj.SetNamespace("shop")
		from.objects = append(from.objects, obj)
	}
	return from
}

func TestWhatHadEndedDoesNotRunAgain(t *testing.T) {
	const objects = `apiVersion: apps/v1, kind: Deployment, metadata: {name: seed, uid: d};
apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: seed-1, uid: s, ownerReferences: [{uid: d, controller: true}]};
apiVersion: v1, kind: Pod, metadata: {name: seed-1-runs, ownerReferences: [{uid: s, controller: true}]};
apiVersion: v1, kind: Pod, metadata: {name: seed-1-ended, ownerReferences: [{uid: s, controller: true}],
  annotations: {rookery.io/options: "{}"}}, spec: {containers: [{name: c}]},
  status: {containerStatuses: [{name: c, state: {terminated: {}}}], conditions: [{type: %s, reason: %s}]};
apiVersion: batch/v1, kind: Job, metadata: {name: migrate, labels: {compose.rookery.io/project: shop}},
  status: {completionTime: "2026-01-01T00:00:00Z", conditions: [{type: Complete, status: "True"}]}`
	from := savedObjects(t, fmt.Sprintf(objects, podoptions.StateCondition("c"), podoptions.Exited))
	s := newSite(t)
	plan, err := s.restore(from, Request{})
	must(t, err)
	var names []string
	for _, step := range plan.Steps {
		names = append(names, step.Name)
	}
	if got := fmt.Sprint(names); got != "[seed-1-ended seed-1 seed migrate]" {
		t.Fatalf("the steps are %s", got)
	}
	if got := s.get(plan, "seed-1-ended").GetAnnotations()[podoptions.ResumesAnnotation]; got != `{"c":0}` {
		t.Errorf("the pod resumes with %q", got)
	}
	if job := s.get(plan, "migrate"); field(job, "status", "completionTime") == nil || field(job, "spec", "suspend") != false {
		t.Errorf("the Job is %v", job)
	}
	if plan, err = s.restore(from, Request{}); err != nil || plan.Changes() > 0 {
		t.Errorf("again: %+v, %v", plan, err)
	}
}
