package controller

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// Which changes of a template get no Checkpoint of their own, after one from v1.
func TestCovered(t *testing.T) {
	type cp = checkpoint.Checkpoint
	now, web := time.Now(), checkpoint.Workload{Kind: "Deployment", Name: "web", Revision: "v1"}
	for _, tt := range []struct {
		name, to string
		change   func(*cp)
		want     bool
	}{
		{"it is still to be taken", "v3", func(c *cp) { c.Spec.Armed, c.Status.Phase = true, checkpoint.Armed }, true},
		{"a Source's update goes on", "v3", func(c *cp) { c.Spec.Armed, c.Spec.By, c.Status.Outcome.Served = true, "source a/b", true }, true},
		{"a Source's update is over", "v3", func(c *cp) { c.Spec.By = "source a/b" }, false},
		{"it is held", "v1", func(c *cp) { c.Status.Phase = checkpoint.Held }, true},
		{"only its data is being restored", "v3", func(c *cp) {
			c.Status.Phase, c.Spec.Restore = checkpoint.Restoring, &checkpoint.Request{DataOnly: true}
		}, false},
		{"a fix comes during the undo", "v3", func(c *cp) {
			c.Status.Phase, c.Spec.Undo = checkpoint.Restoring, &checkpoint.Undo{Failed: map[string]string{"Deployment/web": "v2"}}
		}, false},
		{"it was restored", "v2", func(c *cp) { c.Status.Phase = checkpoint.Released }, false},
		{"a failed update is mended", "v3", func(*cp) {}, true},
		{"that update has left it alone", "v3", func(c *cp) { c.Status.Outcome.Changed = nil }, false},
		{"much later", "v3", func(c *cp) { c.Status.TakenAt = metav1.NewTime(now.Add(-2 * time.Hour)) }, false},
		{"the old version has served since", "v3", func(c *cp) { c.Status.Outcome.OldServed = true }, false},
		{"a failed update is given up", "v1", func(c *cp) { c.Status.Outcome.OldServed = true }, true},
		{"going back from a version that has served", "v1", func(c *cp) { c.Status.Outcome.Served = true }, false},
		{"it was not taken", "v3", func(c *cp) { c.Status.Phase = checkpoint.Skipped }, false},
		{"it is another workload's", "v3", func(c *cp) { c.Spec.Workloads = nil }, false},
	} {
		c := &cp{
			Spec:   checkpoint.Spec{Workloads: []checkpoint.Workload{web}},
			Status: checkpoint.Status{Phase: checkpoint.Taken, TakenAt: metav1.NewTime(now.Add(-time.Minute))},
		}
		c.Status.Outcome.Changed = []string{"Deployment/web"}
		if tt.change(c); covered([]*cp{c}, web, tt.to, now) != tt.want {
			t.Errorf("%s: want %v", tt.name, tt.want)
		}
	}
}

// Of two updates in a row the first keeps its say, unless it is a Source's or long ago. Its restore ends the second.
func TestSuperseded(t *testing.T) {
	now := time.Now()
	taken := func(name, by string, ago time.Duration) *checkpoint.Checkpoint {
		c := &checkpoint.Checkpoint{Spec: checkpoint.Spec{By: by, Workloads: []checkpoint.Workload{{Kind: "Deployment", Name: "web"}}}}
		c.Name, c.CreationTimestamp = name, metav1.NewTime(now.Add(-ago))
		c.Status.Phase, c.Status.TakenAt = checkpoint.Taken, c.CreationTimestamp
		c.Status.Outcome.Usage = map[string]checkpoint.Usage{"Deployment/web": {New: true}}
		return c
	}
	second, restored := taken("second", "compose shop", time.Minute), taken("restored", "compose shop", 2*time.Minute)
	restored.Status.Phase, restored.Status.Restore = checkpoint.Released, &checkpoint.Answer{At: metav1.NewTime(now)}
	for first, want := range map[*checkpoint.Checkpoint][2]bool{
		taken("mended", "compose shop", 2*time.Minute):     {false, false},
		taken("long ago", "compose shop", 2*time.Hour):     {true, false},
		taken("of a Source", "source shop", 2*time.Minute): {true, false},
		restored: {false, true},
	} {
		all := []*checkpoint.Checkpoint{first, second}
		if got := [2]bool{superseded(first, all), superseded(second, all)}; got != want {
			t.Errorf("%s: %v, want %v", first.Name, got, want)
		}
	}
}

func TestTheRestartOfAComposeServiceIsNoUpdate(t *testing.T) {
	template := func(images, at string) *corev1.PodTemplateSpec {
		return &corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{
			"compose.rookery.io/images": images, "kubectl.kubernetes.io/restartedAt": at,
		}}}
	}
	for images, want := range map[[2]string]bool{{"a=1", "a=1"}: true, {"a=1", "a=2"}: false} {
		if onlyRestarts(template(images[0], "then"), template(images[1], "now")) != want {
			t.Errorf("%q: want %v", images, want)
		}
	}
}
