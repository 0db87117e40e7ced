package status

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// The second of two failed updates has the data that the first has ruined. It is not offered once the first is restored.
func TestUnrestored(t *testing.T) {
	now, first, second := time.Now(), &checkpoint.Checkpoint{}, &checkpoint.Checkpoint{}
	second.Name = "second"
	second.Status = checkpoint.Status{
		Phase: checkpoint.Taken, TakenAt: metav1.NewTime(now.Add(-time.Minute)), Volumes: []checkpoint.Volume{{Claim: "data"}},
		Outcome: checkpoint.Observed{Usage: map[string]checkpoint.Usage{"Deployment/web": {New: true, Started: true}}},
	}
	c := comparison{Objects: Objects{Now: now, Checkpoints: []*checkpoint.Checkpoint{first, second}}}
	if p := c.unrestored(second); !strings.Contains(p.Do, "volumes restore checkpoint/second") {
		t.Errorf("it is not offered: %+v", p)
	}
	first.Status.Phase, first.Status.Since = checkpoint.Released, metav1.NewTime(now)
	if p := c.unrestored(second); p.What != "" {
		t.Errorf("it is offered: %+v", p)
	}
}
