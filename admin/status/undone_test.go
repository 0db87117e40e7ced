package status

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestUndone(t *testing.T) {
	type cp = checkpoint.Checkpoint
	now := time.Now()
	for _, tt := range []struct {
		name   string
		change func(*cp)
		want   string
		remark bool
	}{
		{"with its data", func(*cp) {}, "has crashed 3 times", false},
		{"days ago", func(c *cp) { c.Status.Outcome.Undone.At.Time = now.Add(-48 * time.Hour) }, "was restored", true},
		{"by hand", func(c *cp) { c.Spec.Undo.Reason = "" }, "", false},
		{"refused", func(c *cp) { c.Status.Phase, c.Status.Outcome.Undone.Refused = checkpoint.Taken, "h2 is away" }, "h2 is away", false},
		{"gone", func(c *cp) {
			c.Status.Phase, c.Status.Restore = checkpoint.Taken, &checkpoint.Answer{ID: c.Spec.Undo.ID, Refused: "its snapshot was deleted", Gone: true}
		}, "the old version has the data that the failed one left", false},
	} {
		c := &cp{Spec: checkpoint.Spec{Workloads: []checkpoint.Workload{{Kind: "Deployment", Name: "web"}}}}
		c.AskForUndo("container c has crashed 3 times", true)
		c.Status.Phase, c.Status.Restore = checkpoint.Released, &checkpoint.Answer{ID: c.Spec.Undo.ID}
		c.Status.Outcome = checkpoint.Observed{Started: true, Undone: &checkpoint.Undone{ID: c.Spec.Undo.ID, At: metav1.NewTime(now)}}
		tt.change(c)
		all := comparison{Objects: Objects{Now: now, Checkpoints: []*cp{c}}}.undone()
		if tt.want == "" && len(all) == 0 {
			continue
		}
		if len(all) != 1 || tt.want == "" || !strings.Contains(all[0].What, tt.want) || (all[0].Severity == adminwire.Remark) != tt.remark {
			t.Errorf("%s: %+v", tt.name, all)
		}
	}
}
