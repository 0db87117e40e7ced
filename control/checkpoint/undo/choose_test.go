package undo

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

func TestChooseCheckpoint(t *testing.T) {
	type cp = checkpoint.Checkpoint
	web := checkpoint.Workload{Namespace: "shop", Kind: "Deployment", Name: "web"}
	history := checkpoint.History{Versions: []checkpoint.Version{{Revision: "b", Number: 2}, {Revision: "a", Number: 1}}}
	from := func(revision string) *cp {
		c := &cp{Spec: checkpoint.Spec{Workloads: []checkpoint.Workload{{Kind: web.Kind, Name: web.Name, Revision: revision}}}}
		c.Name, c.Status.Phase = "from-"+revision, checkpoint.Taken
		return c
	}
	for _, tt := range []struct {
		newest func(*cp)
		number int64
		want   string
	}{
		{func(*cp) {}, 0, "from-b"},
		{func(*cp) {}, 1, "from-a"},
		{func(*cp) {}, 7, "no Checkpoint with the data of revision 7"},
		{func(c *cp) { c.Spec.By = "compose shop" }, 0, "from-b"},
		{func(c *cp) { c.Spec.By = "source kube-system/site" }, 0, "rookery sync undo --with-data"},
		{func(c *cp) { c.Status.Phase = checkpoint.Skipped }, 0, "without snapshots"},
		{func(c *cp) { c.Status.Phase = checkpoint.Released }, 0, "already"},
		{func(c *cp) { c.Status.Phase = checkpoint.Held }, 1, "is being restored"},
		{func(c *cp) { c.Status.Phase, c.Spec.Armed = checkpoint.Armed, true }, 0, "its data is unchanged"},
		{func(c *cp) { c.AskForUndo("", true) }, 1, "from-b"},
	} {
		own := []*cp{from("b"), from("a")}
		tt.newest(own[0])
		chosen, err := choose(own, web, history, tt.number)
		if err == nil && chosen.Name != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%v, %v; want %s", chosen, err, tt.want)
		}
	}
}
