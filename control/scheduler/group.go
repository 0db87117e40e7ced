package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	fwk "k8s.io/kube-scheduler/framework"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
)

// Scores of a node. One step, times localityWeight, is more than all other plugins can give together.
const (
	scoreGroup  = fwk.MaxScore         // other pods of the group are there
	scoreTarget = fwk.MaxScore * 3 / 4 // a volume of the group is asked to move there
	scoreHome   = fwk.MaxScore / 2
	scoreCopy   = fwk.MaxScore / 4
)

// location is where the replicated volume of a claim is. It is zero for a claim that is not bound yet.
type location struct {
	home   string
	target string   // "": no move is asked for
	copies []string // that are in sync
	// refusing are the nodes to which it cannot be sent.
	refusing []string
	aliases  alias.Set
}

// locate returns the location of a claim, as the pod refers to it; false: its volume is not, and will not be, replicated.
type locate func(claim string) (location, bool)

// placement is what replicated volumes demand of the node of a pod, and what they prefer.
type placement struct {
	// wait is why no node will do for now; "": some may.
	wait string
	// only is the one node that will do, and why is the reason to refuse the others; "": any will.
	only, why string
	// barred are the nodes that cannot get one of the volumes of the pod, with why.
	barred map[string]string
	pools  []poolNeed
	// volumes are those of the pod's group, and nodes are where its other pods are.
	volumes []location
	nodes   []string
}

// place decides for a pod, from the other pods with claims, with or without a node. A replicated volume is on one
// machine at a time, so the pod must join those that share a claim with it. It should join the rest of its group: the
// pods and volumes that it is connected to through shared claims. The result does not depend on the order of others.
func place(pod *corev1.Pod, others []*corev1.Pod, find locate) placement {
	others = slices.DeleteFunc(slices.Clone(others), func(p *corev1.Pod) bool {
		return p.Namespace == pod.Namespace && p.Name == pod.Name || !active(p)
	})
	slices.SortFunc(others, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Namespace, b.Namespace))
	})
	var p placement
	p.volumes, p.nodes = group(pod, others, find)
	for _, claim := range claimref.All(pod, pod.Namespace) {
		at, replicated := find(claim)
		if !replicated {
			continue
		}
		shown := at.aliases.In(pod.Namespace, claim)
		for _, node := range at.refusing {
			if p.barred == nil {
				p.barred = map[string]string{}
			}
			p.barred[node] = fmt.Sprintf("the volume of claim %s cannot be sent there (`rookery status` says why)", shown)
		}
		user := holder(pod.Namespace, claim, at, others)
		if user == nil {
			continue
		}
		node := user.Spec.NodeName
		use := fmt.Sprintf("claim %s is used by pod %s on %s", shown, claimref.Relative(user, pod.Namespace), node)
		switch {
		case at.target != "" && at.target != node:
			p.wait = fmt.Sprintf("%s, and its volume is to move to %s: this pod waits until that one ends or the move "+
				"is cancelled (annotation %s of the PersistentVolume)", use, at.target, volume.TargetAnnotation)
			return p
		case p.only == "":
			p.only, p.why = node, use+advice(pod, user)
		case p.only != node:
			p.wait = fmt.Sprintf("%s, but %s: bring them together with `rookery volumes move %s %s`",
				p.why, use, at.aliases.Name(claimref.Key(claim, pod.Namespace)), p.only)
			return p
		}
	}
	return p
}

// advice says why a pod must be on the node of user, and what to do if it is a rolling update that finds no room there.
func advice(pod, user *corev1.Pod) string {
	const rule, revision = "a replicated volume is on one machine at a time", appsv1.DefaultDeploymentUniqueLabelKey
	if pod.Namespace != user.Namespace {
		return " (projects that share a folder run on one peer, and move by themselves to one that suits them all: " +
			"bring such a peer back, make room on it, or end their `compose run` containers)"
	}
	if next, last := pod.Labels[revision], user.Labels[revision]; next != "" && last != "" && next != last {
		return fmt.Sprintf(" (%s; if %s cannot take both pods, make room there, or update with the strategy Recreate)",
			rule, user.Spec.NodeName)
	}
	return " (" + rule + ")"
}

// holder returns the pod that ties a claim to a node; nil: there is none. Pods that were bound by others than this
// scheduler may be on several nodes: then one at the volume's home counts, because the others cannot start.
func holder(from, claim string, at location, pods []*corev1.Pod) (first *corev1.Pod) {
	for _, pod := range pods {
		switch {
		case pod.Spec.NodeName == "" || !claimref.Uses(pod, from, claim):
		case pod.Spec.NodeName == at.home:
			return pod
		case first == nil:
			first = pod
		}
	}
	return first
}

// group returns the replicated volumes that a pod is connected to through shared claims, and the nodes of their pods.
func group(pod *corev1.Pod, others []*corev1.Pod, find locate) (volumes []location, nodes []string) {
	users := map[string][]*corev1.Pod{}
	for _, other := range others {
		for _, claim := range claimref.All(other, pod.Namespace) {
			users[claim] = append(users[claim], other)
		}
	}
	seen := map[string]bool{}
	for queue := claimref.All(pod, pod.Namespace); len(queue) > 0; queue = queue[1:] {
		claim := queue[0]
		if seen[claim] {
			continue
		}
		seen[claim] = true
		at, replicated := find(claim)
		if !replicated {
			continue
		}
		volumes = append(volumes, at)
		for _, user := range users[claim] {
			queue = append(queue, claimref.All(user, pod.Namespace)...)
			if node := user.Spec.NodeName; node != "" && !slices.Contains(nodes, node) {
				nodes = append(nodes, node)
			}
		}
	}
	return volumes, nodes
}

// refusal is why a node will not do; "": it will.
func (p *placement) refusal(node string) string {
	if p.wait == "" && p.only != "" && p.only != node {
		return p.why
	}
	return cmp.Or(p.wait, p.barred[node])
}

// score says how well a node suits the pod, from 0 to fwk.MaxScore.
func (p *placement) score(node string) int64 {
	if slices.Contains(p.nodes, node) {
		return scoreGroup
	}
	var sum int64
	for _, at := range p.volumes {
		switch {
		case node == at.target:
			return scoreTarget
		case node == at.home:
			sum += scoreHome
		case slices.Contains(at.copies, node):
			sum += scoreCopy
		}
	}
	return sum / int64(max(len(p.volumes), 1))
}

// active tells whether a pod is neither terminating nor finished.
func active(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}
