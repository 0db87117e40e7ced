package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// awaiting names a pod that waits for a Checkpoint, a dependency, or for its health check to pass for the first time;
// empty: there is none. None has a bound that the pod's spec tells.
func (c comparison) awaiting(pods ...*corev1.Pod) string {
	for _, pod := range pods {
		if checkpoint.Gated(pod) {
			return fmt.Sprintf("%s waits for a snapshot or a restore: `rookery -n %s get checkpoints`", c.called(pod), pod.Namespace)
		}
		if waits := podoptions.Waits(pod); waits != "" {
			return c.called(pod) + " " + waits
		}
		for _, s := range pod.Status.ContainerStatuses {
			if podoptions.StateOf(pod, s.Name).Health == "starting" {
				return fmt.Sprintf("%s waits for the health check of %s to pass", c.called(pod), s.Name)
			}
		}
	}
	return ""
}

// gatedByUs tells whether a gated pod only waits for a dependency, or just did,
// or for a Checkpoint, which has problems of its own.
func gatedByUs(pod *corev1.Pod) bool {
	others := slices.ContainsFunc(pod.Spec.SchedulingGates, func(g corev1.PodSchedulingGate) bool {
		return g.Name != podoptions.Gate && g.Name != checkpoint.Gate
	})
	return !others && (pod.Annotations[podoptions.Annotation] != "" || checkpoint.Gated(pod))
}

// pinnedAway says that a pod with options waits because all to which it is pinned are away or cordoned;
// empty: it is not so.
func (c comparison) pinnedAway(pod *corev1.Pod) string {
	if pod.Spec.NodeName != "" && c.Alive(pod.Spec.NodeName) || pod.Annotations[podoptions.Annotation] == "" {
		return ""
	}
	peers := pinOf(pod)
	if len(peers) == 0 {
		return ""
	}
	why := "it is pinned, and waits until " + strings.Join(peers, " or ") + " is back"
	for _, peer := range peers {
		if !c.Alive(peer) {
			continue
		}
		if !slices.ContainsFunc(c.Nodes, func(n *corev1.Node) bool { return n.Name == peer && n.Spec.Unschedulable }) {
			return ""
		}
		why = "it is pinned, and waits for `rookery uncordon " + peer + "`"
	}
	if needs := needsOfMachine(pod); len(needs) > 0 {
		why += ": it uses " + strings.Join(needs, ", ")
	}
	return why
}

// pinOf are the peers that a pod's node affinity names as the only ones, or nil.
func pinOf(pod *corev1.Pod) []string {
	affinity := cmp.Or(pod.Spec.Affinity, &corev1.Affinity{}).NodeAffinity
	required := cmp.Or(affinity, &corev1.NodeAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution
	if required == nil || len(required.NodeSelectorTerms) != 1 {
		return nil
	}
	for _, r := range required.NodeSelectorTerms[0].MatchExpressions {
		if r.Key == corev1.LabelHostname && r.Operator == corev1.NodeSelectorOpIn {
			return r.Values
		}
	}
	return nil
}

// needsOfMachine are the paths and devices that a pod takes from its machine, sorted.
func needsOfMachine(pod *corev1.Pod) (all []string) {
	options, _ := podoptions.Of(pod.Annotations) // invalid ones name nothing
	for _, v := range pod.Spec.Volumes {
		if v.HostPath != nil && !options.Volume(v.Name).Optional {
			all = append(all, v.HostPath.Path)
		}
	}
	for name := range options.Containers {
		for _, d := range options.Container(name).Devices {
			all = append(all, d.Path)
		}
		all = append(all, options.Container(name).CDIDevices...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
