package prefetch

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/node/placement"
)

// need is an image with the logins of some pods, and who should get it.
type need struct {
	facts.Pull
	pods   []*corev1.Pod
	groups []group
}

// group is the ready peers of one architecture, the best first. The pods could run on the first suited of them.
type group struct {
	architecture string
	peers        []string
	suited       int
}

// plan leaves out the images that no ready peer could run.
func plan(nodes []*corev1.Node, pods []Pod) (needs []*need) {
	for _, pod := range pods {
		for _, pull := range pullsOf(pod) {
			i := slices.IndexFunc(needs, func(n *need) bool {
				return n.Ref == pull.Ref && n.From == pull.From && slices.EqualFunc(n.Logins, pull.Logins, bytes.Equal)
			})
			if i < 0 {
				i, needs = len(needs), append(needs, &need{Pull: pull})
			}
			needs[i].pods = append(needs[i].pods, &corev1.Pod{Spec: pod.Spec})
		}
	}
	for _, n := range needs {
		n.groups = n.choose(nodes)
	}
	return slices.DeleteFunc(needs, func(n *need) bool { return len(n.groups) == 0 })
}

func pullsOf(pod Pod) (all []facts.Pull) {
	add := func(ref string, policy corev1.PullPolicy) {
		from := facts.Anywhere
		if policy == corev1.PullNever || strings.HasPrefix(ref, "localhost/") {
			from = facts.Peers
		}
		if ref != "" && ref != carried.SocketImage {
			all = append(all, facts.Pull{Ref: ref, From: from, Namespace: pod.Namespace, Logins: pod.Logins})
		}
	}
	mounted := map[string]bool{}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		add(c.Image, c.ImagePullPolicy)
		for _, mount := range c.VolumeMounts {
			mounted[mount.Name] = true
		}
	}
	for _, v := range pod.Spec.Volumes {
		if v.Image != nil && mounted[v.Name] {
			add(v.Image.Reference, v.Image.PullPolicy)
		}
	}
	return all
}

// hasImage ranks a peer that fits and has the image already before all others.
const hasImage = placement.FitsNow - 1

func (n *need) choose(nodes []*corev1.Node) (groups []group) {
	ranks, wanted := map[*corev1.Node]placement.Fit{}, map[string]bool{}
	for _, node := range nodes {
		if ranks[node] = n.rank(node); ranks[node] != placement.FitsNever {
			wanted[architecture(node)] = true
		}
	}
	order := slices.SortedFunc(slices.Values(nodes), func(a, b *corev1.Node) int {
		return cmp.Or(cmp.Compare(architecture(a), architecture(b)), int(ranks[a]-ranks[b]), cmp.Compare(a.Name, b.Name))
	})
	for _, node := range order {
		if !wanted[architecture(node)] || !ready(node) {
			continue
		}
		if len(groups) == 0 || groups[len(groups)-1].architecture != architecture(node) {
			groups = append(groups, group{architecture: architecture(node)})
		}
		g := &groups[len(groups)-1]
		if g.peers = append(g.peers, node.Name); ranks[node] != placement.FitsNever {
			g.suited++
		}
	}
	return groups
}

func (n *need) rank(node *corev1.Node) placement.Fit {
	best := placement.FitsNever
	for _, pod := range n.pods {
		switch pod.Spec.NodeName {
		case node.Name:
			best = placement.FitsNow
		case "":
			best = min(best, placement.ImageFit(pod, node))
		}
	}
	if best != placement.FitsNever && placement.HasImage(node, n.Ref) {
		return hasImage
	}
	return best
}

func architecture(node *corev1.Node) string { return node.Labels[corev1.LabelArchStable] }

func ready(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}
