package rebalance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

const (
	// settle is how long a successor is Ready at least before the old pod ends: all peers send it requests by then.
	settle = 2 * time.Second
	// backOffTimeout is how long a new pod may fail to pull its image or to run: enough for a second try.
	backOffTimeout = 30 * time.Second
	// evictTimeout is how long two pods run for one while the old one may not be evicted.
	evictTimeout = time.Minute
	// handOverTimeout is for a volume that stays where it is after its pod was evicted, and is not being sent.
	handOverTimeout = time.Hour
)

// advance takes the move that is under way one step further. Its phase is not stored: the pods tell it.
func (l *Leader) advance(c *cluster, s State) Step {
	a := s.Active
	w, old := c.workloads[a.Owner], c.pod(a.UID)
	switch {
	case w == nil:
		return l.end(c, s, Skipped, a.Workload+" was deleted")
	case w.GetGeneration() != a.Generation:
		return l.end(c, s, Skipped, a.Workload+" was changed")
	case !open(c.nodes[a.To]) && a.Stops != "" && !active(old):
		return l.end(c, s, Skipped, a.To+" is cordoned or not ready; the pod had been stopped already, and starts where it can")
	case !open(c.nodes[a.To]):
		return l.end(c, s, Skipped, a.To+" is cordoned or not ready")
	case a.Undo:
		return l.undo(c, s, w, old)
	case !active(old):
		return l.arrive(c, s, w, old)
	case a.Asked && (s.Request == nil || s.Request.Cancelled):
		return l.end(c, s, Skipped, "it was interrupted")
	case !a.Asked && l.after == 0:
		return l.end(c, s, Skipped, "rebalance-after is off")
	case ownerOf(old) != a.Owner || fixed(old, w) != "":
		return l.end(c, s, Skipped, "the pod was changed")
	case errors.As(l.refusal, new(*operation.Busy)):
		return l.end(c, s, Skipped, l.refusal.Error())
	case apierrors.IsForbidden(l.refusal) || apierrors.IsInvalid(l.refusal) || apierrors.IsBadRequest(l.refusal):
		return l.end(c, s, Failed, l.refusal.Error())
	case a.Stops == "":
		return l.surge(c, s, w, old)
	}
	return l.stop(c, s, w, old)
}

// took is [Leader.lasted] for a phase of the move.
func (l *Leader) took(a *Active, phase string, d time.Duration) bool {
	return l.lasted(phase+" "+string(a.UID), d)
}

// surge starts the successor, and evicts the old pod when that is available.
func (l *Leader) surge(c *cluster, s State, w *workload, old *corev1.Pod) Step {
	a := s.Active
	next := find(c.Pods, func(pod *corev1.Pod) bool { return pod.Namespace == a.Namespace && pod.Name == a.Successor })
	late := l.took(a, "start", w.deadline+w.minReady)
	switch {
	case w.set == nil:
		return l.end(c, s, Skipped, a.Workload+" was changed")
	case next == nil && a.Created, next != nil && next.DeletionTimestamp != nil:
		return l.end(c, s, Failed, "its replacement was deleted")
	case next == nil && late:
		return l.end(c, s, Failed, fmt.Sprintf("its replacement could not be created: %v", l.refusal))
	case next == nil:
		return Step{Create: asReplica(newSuccessor(w.set, a), old)}
	case !a.Created:
		a.Created, l.refusal = true, nil
		return Step{State: &s}
	case !active(next):
		step := l.end(c, s, Failed, "its replacement has exited: "+cmp.Or(next.Status.Message, next.Status.Reason))
		step.Delete = next
		return step
	case !ready(next):
		if why := l.givesUp(a, next, late); why != "" {
			return l.end(c, s, Failed, why)
		}
		return Step{}
	case !l.took(a, "ready", max(settle, w.minReady)):
		return Step{}
	case pressure(c.nodes[a.To]) != nil:
		return l.end(c, s, Skipped, fmt.Sprintf("%s %v", a.To, pressure(c.nodes[a.To])))
	}
	return l.evict(c, s, w, old)
}

// stop sends the volumes on their way, lets the copies on the target catch up, and evicts the pod. The copy has no
// time limit: one that stalls is recorded as refused.
func (l *Leader) stop(c *cluster, s State, w *workload, old *corev1.Pod) Step {
	a := s.Active
	behind := false
	for _, name := range a.Volumes {
		switch pv := c.volume(name); {
		case pv == nil:
			return l.end(c, s, Skipped, "its volume was deleted")
		case slices.Contains(volume.RecordOf(pv, nil).Refusing, a.To):
			return l.end(c, s, Failed, "its volume could not be sent there: `rookery status` says why")
		case volume.Busy(pv, a.To) != nil:
			return l.end(c, s, Skipped, volume.Busy(pv, a.To).Error())
		case pv.Annotations[volume.TargetAnnotation] != a.To:
			return Step{Targets: map[string]string{name: a.To}}
		case volume.CatchingUp(pv, a.To):
			behind = true
		}
	}
	if behind {
		return Step{}
	}
	if err := c.startsOn(placement.NewSite(c.Nodes, c.pods), old, a.To); err != nil {
		return l.end(c, s, Skipped, err.Error())
	}
	if err := c.lacks(old); err != nil {
		return l.end(c, s, Failed, "it was not stopped, since no successor could start: "+err.Error())
	}
	return l.evict(c, s, w, old)
}

func (l *Leader) evict(c *cluster, s State, w *workload, old *corev1.Pod) Step {
	late := l.took(s.Active, "evict", evictTimeout)
	switch {
	case late && l.refusal != nil:
		return l.end(c, s, Failed, "it could not be evicted: "+l.refusal.Error())
	case late:
		return l.end(c, s, Skipped, "not all replicas of "+w.name()+" are available")
	case !w.whole():
		return Step{}
	}
	if err := c.losesFiles(old); err != nil { // it may have written them since the move began
		return l.end(c, s, Skipped, err.Error())
	}
	return Step{Evict: old}
}

// arrive waits, once the old pod is ending, until it is gone and the pod in its place is Ready.
func (l *Leader) arrive(c *cluster, s State, w *workload, old *corev1.Pod) Step {
	a := s.Active
	grace := time.Duration(min(ptr.Deref(w.Template.Spec.TerminationGracePeriodSeconds, 0), 1<<20)) * time.Second
	var late bool
	if slices.ContainsFunc(a.Volumes, func(name string) bool { pv := c.volume(name); return pv != nil && volume.Home(pv) != a.To }) {
		late = (old != nil || !c.sending(a)) && l.took(a, "hand over", grace+handOverTimeout)
	} else {
		late = l.took(a, "arrive", grace+w.deadline)
	}
	ending := old != nil && !podutil.IsPodTerminal(old) && open(c.nodes[a.From])
	stuck := find(w.pods, func(pod *corev1.Pod) bool {
		return !ready(pod) && pod.Spec.NodeName == a.To && (a.Steers(pod) || pod.Name == a.Successor)
	})
	switch {
	case stuck != nil && w.on(a.To) > a.Had:
		if why := l.givesUp(a, stuck, late); why != "" {
			return l.takeBack(c, s, stuck, why)
		}
	case ending && !late:
	case w.on(a.To) > a.Had:
		return l.end(c, s, Moved, "")
	case w.whole() || late:
		return l.end(c, s, Failed, "its replacement was not scheduled there")
	}
	return Step{}
}

// sending tells whether the last changes of a move's volumes are on their way. A copy that stalls is recorded as refused.
func (c *cluster) sending(a *Active) bool {
	return open(c.nodes[a.From]) && !slices.ContainsFunc(a.Volumes, func(name string) bool {
		pv := c.volume(name)
		return pv == nil || pv.Annotations[volume.TargetAnnotation] != a.To ||
			slices.Contains(volume.RecordOf(pv, nil).Refusing, a.To)
	})
}

// takeBack fails a move whose old pod has ended, and sends the new one back. A pod with a volume is left alone: the
// data has moved, and the pod may be recovering it.
func (l *Leader) takeBack(c *cluster, s State, stuck *corev1.Pod, why string) Step {
	a := *s.Active
	step := l.end(c, s, Failed, why)
	if len(a.Volumes) == 0 {
		a.Pod, a.UID, a.From, a.To, a.Stops = stuck.Name, stuck.UID, a.To, a.From, "it is not Ready"
		step.State.Active = &Active{Move: a.Move, Generation: a.Generation, Undo: true}
	}
	return step
}

// undo deletes a replacement that is not Ready, and lasts until the scheduler has placed the next.
func (l *Leader) undo(c *cluster, s State, w *workload, stuck *corev1.Pod) Step {
	unplaced := len(w.pods) < int(w.Wanted) || w.on("") > 0
	switch {
	case l.took(s.Active, "undo", w.deadline), ready(stuck), !active(stuck) && !unplaced:
		return l.end(c, s, Skipped, "")
	case active(stuck):
		return Step{Delete: stuck}
	}
	return Step{}
}

// givesUp says why a new pod that is not Ready is waited for no longer; "": it is.
func (l *Leader) givesUp(a *Active, pod *corev1.Pod, late bool) string {
	why, failing := "it took too long", false
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if v := (health.Patience{}).OfContainer(pod, c); v.Grade >= health.Blocked {
			why, failing = printable.Cut(v.Why, 300), true
		} else if c.RestartCount > 1 && !c.Ready { // also while it runs between two crashes
			why, failing = fmt.Sprintf("container %s has been restarted %d times", c.Name, c.RestartCount), true
		}
	}
	if failing && l.took(a, "back-off", backOffTimeout) || late {
		return fmt.Sprintf("pod %s did not become Ready there (%s)", pod.Name, why)
	}
	return ""
}

// end ends the move that is under way. A successor that is still in surplus is deleted by the next step.
func (l *Leader) end(c *cluster, s State, outcome Outcome, why string) Step {
	a, step := s.Active, Step{State: &s}
	if s.Active = nil; a.Undo {
		return step
	}
	busy, locked := errors.AsType[*operation.Busy](l.refusal)
	locked = locked && busy.Holder.Kind.Relocates() // then the target is that operation's
	for _, name := range a.Volumes {
		if pv := c.volume(name); pv != nil && pv.Annotations[volume.TargetAnnotation] == a.To && !locked {
			if step.Targets == nil {
				step.Targets = map[string]string{}
			}
			step.Targets[name] = ""
		}
	}
	result := Result{Move: a.Move, Outcome: outcome, Why: why}
	if a.Asked && s.Request != nil {
		s.Request.Results = append(s.Request.Results, result)
	}
	if outcome != Skipped {
		s.Failures = slices.DeleteFunc(s.Failures, func(r Result) bool { return r.Owner == a.Owner && r.To == a.To })
	}
	switch outcome {
	case Moved:
		if s.Left == nil {
			s.Left, s.Nodes = map[string][]types.UID{}, l.fingerprint()
		}
		if !slices.Contains(s.Left[a.From], a.Owner) {
			s.Left[a.From] = append(s.Left[a.From], a.Owner)
		}
	case Failed:
		s.Failures = append(s.Failures, result)
		delete(l.asked, "failure "+string(a.Owner)+a.To)
	}
	if w := c.workloads[a.Owner]; w != nil {
		step.Events = []Event{result.event(w)}
	}
	return step
}

func (r Result) event(w *workload) Event {
	switch r.Outcome {
	case Moved:
		return Event{w.subject(), corev1.EventTypeNormal, "Rebalanced", fmt.Sprintf("Pod %s on %s is replaced by one on %s", r.Pod, r.From, r.To)}
	case Skipped:
		return Event{w.subject(), corev1.EventTypeNormal, "RebalanceCalledOff",
			fmt.Sprintf("The move of pod %s to %s was cancelled: %s",
				r.Pod, r.To, r.Why)}
	}
	return Event{w.subject(), corev1.EventTypeWarning, "RebalanceFailed",
		fmt.Sprintf("The move of pod %s to %s has failed, and for an hour only `rookery rebalance` tries it again: %s", r.Pod, r.To, r.Why)}
}
