package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
)

// heldUpdates are the workloads that keep their previous version, because the new one cannot start.
func (c comparison) heldUpdates(sets []workload) (all []adminwire.Problem) {
	for _, w := range sets {
		held := health.HoldOf(w.Object)
		if held.Reason == "" {
			continue
		}
		p := adminwire.Problem{
			ID: "held", What: reasoned("keeps its previous version, and its update is held", held.Why),
			Do: holdAdvice(held.Reason) + "; the update then goes on by itself", Patience: settleTime,
		}
		if held.Reason == health.PullingImage {
			p.Early, p.Patience = adminwire.Remark, longTime
		}
		if w.GetLabels()[workloads.SourceLabel] == "" { // which would apply it again
			p.Do += c.undoAdvice(w, c.toRunning(w, held)...)
			p.Cure = adminwire.Cure{Action: adminwire.CureUndo, Label: "Undo the update"}
		}
		all = append(all, c.about(w.Kind, w.Object, p))
	}
	return all
}

// toRunning returns the flag that has an undo go to the revision that runs. The one before the newest may be held too.
func (c comparison) toRunning(w workload, held health.Hold) []string {
	for _, r := range c.revisions(w.Object) {
		if r.Name == held.Previous || r.Name == w.GetName()+"-"+held.Previous {
			return []string{fmt.Sprint("--to-revision=", r.Revision)}
		}
	}
	return nil
}

func holdAdvice(reason health.Reason) string {
	switch reason {
	case health.PullingImage:
		return "wait for the pull, or load the image with `rookery image load FILE`"
	case health.MissingImage:
		return "correct the image's name, or make the image available"
	case health.MissingObject:
		return "create what is missing, or correct its name in the manifest"
	case health.Unschedulable:
		return "uncordon a peer or make room on one, or lower what the pod asks for (`rookery describe nodes` shows what is allocated)"
	}
	return "correct the manifest, or the rule that refuses the pod"
}

// surgeAdvice adds the cure to the problem of a rolling update whose new pod could start in the place of an old one, but
// not beside it. Such an update never ends by itself.
func (c comparison) surgeAdvice(w workload, p adminwire.Problem) adminwire.Problem {
	field := map[string]string{"Deployment": "strategy", "DaemonSet": "updateStrategy"}[w.Kind]
	pods := c.podsOf[w.owner()]
	waiting := find(pods, func(pod *corev1.Pod) bool { return health.Obstacle(pod).Reason == health.Unschedulable })
	if field == "" || waiting == nil || int32(len(pods)) <= w.Wanted {
		return p
	}
	site := successor.Site{Nodes: c.Nodes, Pods: c.Pods, Volumes: c.Volumes}
	_, beside := site.Places(waiting)
	if _, instead := site.Without(pods...).Places(waiting); beside == nil || instead != nil {
		return p
	}
	p.Do = "the new pod can start only when an old one has stopped. To allow that short interruption: " +
		command("patch "+strings.ToLower(w.Kind), w.Object,
			`-p '{"spec":{"`+field+`":{"rollingUpdate":{"maxSurge":0,"maxUnavailable":1}}}}'`)
	return p
}

// returnObstacle says why the services of a claim stay away from the peer of its folder, as a clause; empty if they need not.
func (c comparison) returnObstacle(claim *corev1.PersistentVolumeClaim, peer string) string {
	facts := rebalance.Facts{Nodes: c.Nodes, Pods: c.Pods, Claims: c.Claims, Volumes: c.Volumes}
	if err := rebalance.ReturnObstacle(facts, claim, peer); err != nil {
		return ". It does not return, because " + err.Error()
	}
	return ""
}

// noRoomFor says, as a clause, that a pod stays on its lost peer because the others that suit it are full; else it is empty.
func (c comparison) noRoomFor(pod *corev1.Pod) string {
	next := *pod
	next.Spec.NodeName = ""
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *corev1.Node) bool {
		return !c.Alive(n.Name) || placement.Suits(pod, n) != nil
	})
	if _, err := (successor.Site{Nodes: others, Pods: c.Pods}).Places(&next); err != nil && len(others) > 0 {
		return ", and no other has room for it: " + err.Error()
	}
	return ""
}
