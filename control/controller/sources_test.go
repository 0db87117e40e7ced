package controller

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestOrphaned(t *testing.T) {
	type cp = checkpoint.Checkpoint
	its := []delivery.Checkpoint{{Namespace: "shop", Name: "c"}}
	armed := func(c *cp) { c.Spec.Armed = true }
	held := func(c *cp) { c.Status.Phase = checkpoint.Held }
	for _, tt := range []struct {
		name, by string
		change   func(*cp)
		update   *delivery.Update
		want     bool
	}{
		{"its update is over", "site", func(*cp) {}, nil, false},
		{"its Source is deleted", "shop/site", func(*cp) {}, nil, true},
		{"while it asks for a restore", "shop/site", func(c *cp) { c.Spec.Restore = &checkpoint.Request{} }, nil, false},
		{"it is being armed", "site", armed, &delivery.Update{Phase: delivery.Preparing}, false},
		{"its update goes on", "site", armed, &delivery.Update{Revision: delivery.Revision{Checkpoints: its}}, false},
		{"it was left armed", "site", armed, nil, true},
		{"its undo goes on", "site", held, &delivery.Update{Phase: delivery.Reverting, Restore: its}, false},
		{"it is held, and its Source is a new one", "site", held, &delivery.Update{Phase: delivery.Watching}, true},
	} {
		c := &cp{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "c"}}
		c.Spec.By = checkpoint.BySource + tt.by
		source := delivery.Source{ObjectMeta: metav1.ObjectMeta{Namespace: delivery.SiteNamespace, Name: "site"}}
		source.Status.Update = tt.update
		if tt.change(c); orphaned(c, []delivery.Source{source}) != tt.want {
			t.Errorf("%s: want %v", tt.name, tt.want)
		}
	}
}
