package survey

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestUnsettled(t *testing.T) {
	const armed, data = "spec: {armed: true}, status: {", "volumes: [{claim: data}], "
	var r lifecycle.Record
	r.Claim = "shop/data"
	for text, want := range map[string]string{
		armed + data + "phase: Armed}":                    "",
		armed + data + "phase: Taken}":                    "an update",
		armed + "uncovered: [data], phase: Skipped}":      "an update",
		armed + "volumes: [{claim: more}], phase: Taken}": "",
		"status: {" + data + "phase: Restoring}":          "a restore",
		"status: {" + data + "phase: Released}":           "",
	} {
		cp := &checkpoint.Checkpoint{}
		if err := yaml.Unmarshal([]byte("{metadata: {namespace: shop}, "+text+"}"), cp); err != nil {
			t.Fatal(err)
		}
		if got := unsettled(r, []*checkpoint.Checkpoint{cp}); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	r.Restore.Name = "kept"
	if got := unsettled(r, nil); got != "a restore" {
		t.Errorf("from kept data: got %q", got)
	}
}
