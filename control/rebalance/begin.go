package rebalance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/rand"
)

// lookAhead is how many options are weighed before nodes that are not steady are left out: about a second's work. With
// hundreds of new nodes, to plan for all of them takes many minutes.
const lookAhead = 1_000_000

// beginOwn begins the next move to a node that is steady and lacks its share. Nodes that are not steady yet are planned
// for all the same, so that no pod goes to one node and soon after to the next.
func (l *Leader) beginOwn(c *cluster, s State) Step {
	due := map[string]bool{}
	for name, a := range l.nodes {
		if !a.served && l.reached(a.since.Add(l.after)) {
			due[name] = true
		}
	}
	if len(due) == 0 {
		return Step{}
	}
	p, present := newPlanner(c, s), newPlanner(c, s)
	p.refuses = func(m Move) error { return l.refuses(m, c.pod(m.UID), s) }
	for m, ok := p.next(); ok; m, ok = p.next() {
		if due[m.To] {
			if checked, err := present.recheck(m); err == nil && checked.Manual == "" {
				return l.begin(c, s, checked, false)
			}
		}
		p.apply(m)
		p.waiting[m.To] = true
		if p.weighed > lookAhead {
			p.keepTargets(due)
		}
	}
	for name := range due {
		l.nodes[name].served = !p.waiting[name]
	}
	return Step{}
}

// refuses says why the leader does not make a possible move by itself.
func (l *Leader) refuses(m Move, pod *corev1.Pod, s State) error {
	switch {
	case m.Manual != "":
		return errors.New(m.Manual)
	case l.nodes[m.To].served:
		return errors.New("the node already has its share of pods")
	case slices.ContainsFunc(s.Failures, func(r Result) bool { return r.Owner == m.Owner && r.To == m.To }):
		return passing("it has failed")
	case !l.isCalm(pod):
		return passing("it was restarted recently")
	}
	return nil
}

// calm is how long a pod that was restarted has to run before it is moved: without a probe, one that crashes again and
// again is Ready at each start.
const calm = 2 * time.Minute

func (l *Leader) isCalm(pod *corev1.Pod) bool {
	return restarts(pod) == 0 || l.lasted(fmt.Sprint("restarts ", pod.UID, restarts(pod)), calm)
}

func restarts(pod *corev1.Pod) (n int32) {
	for _, s := range pod.Status.ContainerStatuses {
		n += s.RestartCount
	}
	return n
}

// errNeedless is for a move that the cluster has changed under.
var errNeedless = errors.New("it has ended, or its move would no longer make the cluster more even")

// recheck returns a planned move as it would be made now.
func (p *planner) recheck(m Move) (Move, error) {
	pod := p.pod(m.UID)
	if !slices.Contains(p.pods, pod) {
		return m, errNeedless
	}
	if !open(p.nodes[m.To]) {
		return m, fmt.Errorf("%s is cordoned or not ready", m.To)
	}
	if !slices.ContainsFunc(p.appendOptions(nil, pod), func(o option) bool { return o.to == m.To }) {
		return m, errNeedless
	}
	return p.move(pod, m.To)
}

// beginAsked begins the next move of the request, if it is still what was agreed to.
func (l *Leader) beginAsked(c *cluster, s State) Step {
	r := s.Request
	agreed := r.Moves[0]
	m, err := newPlanner(c, s).recheck(agreed)
	if passes(err) && !l.lasted("asked "+r.ID+string(agreed.UID), askedWait) {
		return Step{}
	}
	if err == nil && (m.Stops != "" && agreed.Stops == "" || m.Manual != "" && m.Manual != agreed.Manual) {
		err = errors.New("it would be more disruptive than planned")
	}
	if r.Moves = r.Moves[1:]; err == nil {
		return l.begin(c, s, m, true)
	}
	result := Result{Move: agreed, Outcome: Failed, Why: err.Error()}
	if errors.Is(err, errNeedless) {
		result.Outcome = Skipped
	}
	r.Results = append(r.Results, result)
	return Step{State: &s}
}

func (l *Leader) begin(c *cluster, s State, m Move, asked bool) Step {
	w := c.workloads[m.Owner]
	s.Active, l.refusal = &Active{Move: m, Asked: asked, Generation: w.GetGeneration(), Had: w.on(m.To)}, nil
	how := "It stops first: " + m.Stops
	if m.Stops == "" {
		s.Active.Successor = successorName(w.set, rand.String(5))
		how = "It ends when " + s.Active.Successor + " is Ready"
	}
	message := fmt.Sprintf("Pod %s moves from %s to %s. %s", m.Pod, m.From, m.To, how)
	return Step{State: &s, Events: []Event{{w.subject(), corev1.EventTypeNormal, "Rebalancing", message}}}
}
