package rebalance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// Stay is a pod that would make the cluster more even by moving, and does not move.
type Stay struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	Node      string `json:"node"`
	Why       string `json:"why"`
}

// Plan returns the moves of `rookery rebalance` in order, and the pods that keep the cluster uneven after them.
// No pod moves twice. The move that is under way is taken as done.
func Plan(f Facts, s State) (moves []Move, stays []Stay) {
	p := newPlanner(index(f), s)
	if s.Active != nil && slices.Contains(p.pods, p.pod(s.Active.UID)) {
		p.apply(s.Active.Move)
	}
	for m, ok := p.next(); ok; m, ok = p.next() {
		moves = append(moves, m)
		p.apply(m)
	}
	told := map[*corev1.Pod]bool{}
	for _, o := range p.options() {
		if _, err := p.move(o.pod, o.to); err != nil && !told[o.pod] {
			told[o.pod] = true
			stays = append(stays, Stay{o.pod.Namespace, o.pod.Name, o.pod.Spec.NodeName, err.Error()})
		}
	}
	return moves, stays
}

// planner tries moves in a copy of the cluster.
type planner struct {
	*cluster
	*shares
	site     *placement.Site
	moved    map[types.UID]bool
	restored *Restored // may be nil
	// refuses is a further rule about moves that are possible; may be nil.
	refuses func(Move) error
	// waiting are the nodes to which a move was refused for a reason that passes.
	waiting map[string]bool
	weighed int // options so far, of all moves
}

func newPlanner(c *cluster, s State) *planner {
	return &planner{
		cluster: c, shares: sharesOf(c, s.Left), site: placement.NewSite(c.Nodes, c.pods), moved: map[types.UID]bool{}, waiting: map[string]bool{},
		restored: s.Restored,
	}
}

func (p *planner) apply(m Move) {
	p.site.Move(p.pod(m.UID), m.To)
	p.shift(m)
	p.moved[m.UID] = true
}

// options are sorted by what they gain, then by name.
func (p *planner) options() (all []option) {
	for _, pod := range p.pods {
		if !p.moved[pod.UID] {
			all = p.appendOptions(all, pod)
		}
	}
	p.weighed += len(all)
	slices.SortStableFunc(all, func(a, b option) int { return cmp.Or(b.spread-a.spread, b.load-a.load) })
	return all
}

// next returns the move that gains most, and of those that gain as much the one that costs least.
func (p *planner) next() (best Move, found bool) {
	var first option
	for _, o := range p.options() {
		if found && (o.spread != first.spread || o.load != first.load || p.cost(best) == 0) {
			break
		}
		m, err := p.move(o.pod, o.to)
		if p.refuses != nil && (err == nil || passes(err)) {
			err = cmp.Or(p.refuses(m), err)
		}
		if passes(err) {
			p.waiting[o.to] = true
		}
		if err == nil && (!found || p.cost(m) < p.cost(best)) {
			best, first, found = m, o, true
		}
	}
	return best, found
}

// cost ranks what a move takes: a person, a stop, a copy of a volume, an image.
func (p *planner) cost(m Move) (cost int) {
	image, _ := missingImage(p.pod(m.UID), p.nodes[m.To])
	uncopied := slices.ContainsFunc(m.Volumes, func(name string) bool { return !copied(p.volume(name), m.To) })
	for _, takes := range []bool{m.Manual != "", m.Stops != "", uncopied, image != ""} {
		if cost *= 2; takes {
			cost++
		}
	}
	return cost
}

// passing is a reason against a move that may end by itself.
type passing string

func (p passing) Error() string { return string(p) }

func passes(err error) bool { return errors.As(err, new(passing)) }

// move says how a pod would move to a node, or why it cannot. With a [passing] error it returns the move, too.
func (p *planner) move(pod *corev1.Pod, to string) (Move, error) {
	w, s := p.workloads[ownerOf(pod)], p.storageOf(pod)
	if why := cmp.Or(fixed(pod, w), s.fixed); why != "" {
		return Move{}, errors.New(why)
	}
	if podoptions.IsGuest(pod) || slices.ContainsFunc(p.pods, func(other *corev1.Pod) bool { return podoptions.Joins(other, pod) }) {
		return Move{}, errors.New("it shares its network with another pod")
	}
	if err := cmp.Or(p.site.Fits(pod, to), p.site.NoWorse(pod, to), s.takenBy(to)); err != nil {
		return Move{}, fmt.Errorf("%s %w", to, err)
	}
	m := Move{Namespace: pod.Namespace, Pod: pod.Name, UID: pod.UID, Owner: ownerOf(pod), Workload: w.name(), From: pod.Spec.NodeName, To: to}
	m.Stops = p.stops(pod, w, s, to)
	if p.restored == nil || p.restored.Node != m.From {
		m.Manual = manual(w, s, m.Stops != "")
	}
	for _, pv := range s.replicated {
		m.Volumes = append(m.Volumes, pv.Name)
	}
	if err := pressure(p.nodes[to]); err != nil {
		return m, passing(fmt.Sprintf("%s %v", to, err))
	}
	// A successor that cannot get its image is taken back at no cost. A pod that has stopped cannot be.
	if image, never := missingImage(pod, p.nodes[to]); never || image != "" && m.Stops != "" {
		return m, passing(fmt.Sprintf("%s does not have the image %s yet", to, image))
	}
	for _, pv := range s.replicated {
		if err := volume.Busy(pv, to); err != nil {
			return m, passing(err.Error())
		}
	}
	if why := p.busy(pod, w); why != "" {
		return m, passing(why)
	}
	return m, p.losesFiles(pod)
}

// stops says why the pod has to end before its successor starts; "": it does not.
func (p *planner) stops(pod *corev1.Pod, w *workload, s storage, to string) string {
	if s.oneWriter != "" {
		return fmt.Sprintf("claim %s is on one machine at a time", s.oneWriter)
	}
	if w.noSurge != "" {
		return w.noSurge
	}
	twin := *pod
	twin.Name = ""
	if err := p.site.Fits(&twin, to); err != nil {
		return fmt.Sprintf("while it runs, %s %v", to, err)
	}
	return ""
}

// manual says why a person has to ask for the move; "": nobody has to.
func manual(w *workload, s storage, stops bool) string {
	switch {
	case s.oneWriter != "":
		return "its volume moves with it"
	case stops && w.Wanted == 1:
		return "it is the only replica"
	case stops && !w.mayDip:
		return "its maxUnavailable is 0"
	}
	return ""
}
