package status

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestCheckpointProblems(t *testing.T) {
	of := func(phase checkpoint.Phase, at int64, volumes ...string) *checkpoint.Checkpoint {
		cp := &checkpoint.Checkpoint{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "v2"}}
		cp.Status = checkpoint.Status{Phase: phase, Since: metav1.Unix(at, 0), TakenAt: metav1.Unix(at, 0)}
		for _, name := range volumes {
			cp.Status.Volumes = append(cp.Status.Volumes, checkpoint.Volume{Name: name})
		}
		return cp
	}
	asked := of(checkpoint.Taken, 1, "a")
	asked.Spec.Restore = &checkpoint.Request{ID: "1"}
	blocks := of(checkpoint.Skipped, 1, "a")
	blocks.Spec = checkpoint.Spec{Required: true, Workloads: []checkpoint.Workload{{Kind: "Deployment", Name: "web"}}}
	type all = []*checkpoint.Checkpoint
	for name, c := range map[string]struct {
		all  all
		want string
	}{
		"all is well":         {all{of(checkpoint.Armed, 1, "a"), of(checkpoint.Taken, 1, "a"), of(checkpoint.Released, 1, "a")}, ""},
		"nothing to take":     {all{of(checkpoint.Skipped, 1)}, ""},
		"skipped":             {all{of(checkpoint.Taken, 1, "a"), of(checkpoint.Skipped, 2, "a")}, "skipped"},
		"blocks":              {all{blocks}, "skipped"},
		"a later one":         {all{of(checkpoint.Skipped, 1, "a"), of(checkpoint.Taken, 2, "a")}, ""},
		"a later one of half": {all{of(checkpoint.Skipped, 1, "a", "b"), of(checkpoint.Taken, 2, "a")}, "skipped"},
		"restores":            {all{asked, of(checkpoint.Restoring, 1, "a"), of(checkpoint.Held, 1, "a")}, "restore restore held"},
	} {
		var got []string
		for _, p := range (comparison{Objects: Objects{Checkpoints: c.all}}).checkpoints() {
			got = append(got, strings.TrimPrefix(p.ID, "checkpoint/shop/v2/"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
