package rebalance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

// TestWalk interleaves the leader, its deaths, the controllers, the agents and a user. With an even seed the user only
// runs and interrupts `rookery rebalance`; with an odd one, workloads and nodes change, too.
func TestWalk(t *testing.T) {
	seeds := 1000
	if testing.Short() {
		seeds = 100
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			w := randomWorld(t, r)
			w.pass(steady - time.Second)
			for range 600 {
				w.walk(r, seed%2 == 1)
			}
			if seed%2 == 0 {
				w.checkNoReturn()
			}
			w.checkEnd()
		})
	}
}

func randomWorld(t *testing.T, r *rand.Rand) *world {
	w := newWorld(t)
	for i := range 1 + r.IntN(7) {
		name, on := fmt.Sprint("app", i), ""
		for range 1 + r.IntN(2)*r.IntN(6) {
			on += string("bbccca"[r.IntN(6)])
		}
		switch r.IntN(6) {
		case 0:
			w.stateful(name, on, "")
		case 1:
			patch(w, w.deploy(name, on, ""), "{%s}", recreate)
		case 2:
			w.stateful(name, "b", w.claim(name, "replicated", "a"))
		default:
			w.deploy(name, on, "")
		}
	}
	return w
}

func (w *world) walk(r *rand.Rand, wild bool) {
	w.now = w.now.Add(time.Duration(r.IntN(2000)) * time.Millisecond)
	switch n := r.IntN(200); {
	case n < 100:
		w.checkStep(n == 0 || n < 10 && w.state().Active != nil)
	case n < 145:
		w.control()
	case n < 190:
		w.agents()
	case n < 193 && !w.state().Requested():
		w.ask()
	case n == 193:
		w.interrupt()
	case !wild:
	case n == 194 && len(w.Deployments) > 0:
		d := w.Deployments[r.IntN(len(w.Deployments))]
		*d.Spec.Replicas, d.Generation = r.Int32N(5), d.Generation+1
		d.Status.ObservedGeneration = d.Generation
		find(w.ReplicaSets, func(s *appsv1.ReplicaSet) bool { return s.Name == d.Name }).Status.AvailableReplicas = *d.Spec.Replicas
	case n == 195 && len(w.Pods) > 0:
		end(w.Pods[r.IntN(len(w.Pods))])
	case n == 196:
		w.Nodes[0].Spec.Unschedulable = r.IntN(3) == 0
	case n == 197:
		w.broken = []string{"a", ""}[r.IntN(2)]
	}
}

// checkStep has the leader take one, and checks what holds after each.
func (w *world) checkStep(dies bool) {
	available := func(owner types.UID) (n int) {
		for _, pod := range w.Pods {
			if ownerOf(pod) == owner && ready(pod) {
				n++
			}
		}
		return n
	}
	c, before := index(w.Facts), w.state().Active
	step := w.lead(dies)
	if step.Evict != nil {
		load := c.workloads[ownerOf(step.Evict)]
		least := int(load.Wanted)
		if before.Stops != "" && (before.Asked || least > 1) {
			least--
		}
		if n := available(ownerOf(step.Evict)); n < least || len(before.Volumes) > 0 && !before.Asked {
			w.t.Fatalf("%+v leaves %d of %d replicas", before, n, load.Wanted)
		}
	}
	if pod := step.Delete; pod != nil && !slices.Contains(c.surplus, pod) && len(pod.Status.Conditions) > 0 {
		w.t.Fatalf("the Ready replica %s is deleted", pod.Name)
	}
	if surplus := index(w.Facts).surplus; len(surplus) > 1 || len(surplus) > 0 && step.Evict != nil {
		w.t.Fatalf("more than one move at a time: %d pods in surplus, step %+v", len(surplus), step)
	}
}

// checkNoReturn checks that no pod was moved to a node from which one of its workload had been moved.
func (w *world) checkNoReturn() {
	type slot struct {
		owner types.UID
		node  string
	}
	left := map[slot]bool{}
	for _, e := range w.moved {
		if left[slot{e.Owner, e.From}] = true; left[slot{e.Owner, e.To}] {
			w.t.Fatalf("back and forth: %+v", w.moved)
		}
	}
}

// checkEnd mends everything, and checks that the cluster comes to rest with nothing left over, and is even once asked.
func (w *world) checkEnd() {
	w.broken, w.Nodes[0].Spec.Unschedulable = "", false
	w.pass(3 * time.Hour)
	writes := w.writes
	if w.pass(3 * time.Hour); w.writes != writes || w.state().Active != nil || w.state().Requested() {
		w.t.Fatalf("it does not end: %+v, %q", w.state(), w.events)
	}
	for range 3 { // a plan moves no pod twice
		w.ask()
		w.pass(2 * time.Hour)
	}
	c := index(w.Facts)
	if moves, _ := Plan(w.Facts, State{}); len(moves) > 0 || len(c.surplus) > 0 {
		w.t.Fatalf("left over: moves %+v, %d pods", moves, len(c.surplus))
	}
	for _, load := range c.workloads {
		on := []int{load.on("a"), load.on("b"), load.on("c")}
		if !load.whole() || slices.Max(on)-slices.Min(on) > 1 {
			w.t.Fatalf("%s has %v of %d replicas", load.name(), on, load.Wanted)
		}
	}
	for _, pv := range w.Volumes {
		if to := pv.Annotations[volume.TargetAnnotation]; to != "" {
			w.t.Fatalf("volume %s is still to move to %s", pv.Name, to)
		}
	}
}
