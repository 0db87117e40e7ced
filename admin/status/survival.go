package status

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/resource"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	storagehelpers "k8s.io/component-helpers/storage/volume"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// replaceable are the kinds whose pods are made again on another machine.
var replaceable = []string{"Deployment", "ReplicaSet", "StatefulSet"}

// Exposed has one pod of each workload whose pods are all on one machine. Other workloads outlive a machine, if with fewer pods.
func Exposed(pods []*corev1.Pod) (all []*corev1.Pod) {
	for of, pods := range podsByOwner(pods) {
		bound := slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return pod.Spec.NodeName == "" })
		if len(bound) > 0 && slices.Contains(replaceable, of.kind) &&
			!slices.ContainsFunc(bound, func(pod *corev1.Pod) bool { return pod.Spec.NodeName != bound[0].Spec.NodeName }) {
			all = append(all, bound[0])
		}
	}
	return all
}

// survival tries the loss of each machine, and names the workloads of which no pod would run afterwards. That is only a
// remark if the workload says itself that it belongs there. Volumes that lack a copy are named by package survey.
func (c comparison) survival(sets []workload) (all []adminwire.Problem) {
	if len(c.Nodes) < 2 {
		return nil // one remark says it of everything
	}
	for of, pods := range c.podsOf {
		if pod := pods[0]; of.kind == "pod" && pod.Status.Phase == corev1.PodRunning && pod.Spec.RestartPolicy == corev1.RestartPolicyAlways {
			all = append(all, c.about("pod", pod, adminwire.Problem{
				ID: "survival", Severity: adminwire.Remark, What: "would not survive the loss of " + pod.Spec.NodeName + ": nothing would create it again",
				Do: "unless that is intended, run it as a Deployment", LostWith: pod.Spec.NodeName,
			}))
		}
	}
	exposed := Exposed(c.Pods)
	slices.SortFunc(exposed, firstPlaced)
	site, without := placement.NewSite(c.Nodes, c.Pods).WithDevices(c.Devices), map[string]*placement.Site{}
	lostHooks := map[string][]webhook{}
	for _, pod := range exposed {
		home := pod.Spec.NodeName
		i := slices.IndexFunc(sets, func(w workload) bool { return w.owner() == ownerOf(pod) })
		if i < 0 || !c.Alive(home) || pod.Status.Phase != corev1.PodRunning {
			continue // it has a problem now, or is about to start
		}
		if without[home] == nil {
			without[home], lostHooks[home] = site.Without(home), c.webhooksLostWith(home, sets)
		}
		p := adminwire.Problem{ID: "survival", Early: adminwire.Remark, Patience: rebootTime, LostWith: home}
		if tie := c.tie(pod, sets[i]); tie != "" {
			p.Severity, p.What = adminwire.Remark, tie
			p.Do = "unless that is intended, remove what ties it to " + home + "; its data needs the storage class replicated"
		} else if device := c.soleDevice(pod); device != "" {
			p.Severity, p.What = adminwire.Remark, "no other machine has the device "+device
			p.Do = "plug a spare into another machine, or move the device there when " + home + " fails"
		} else if h := c.judgeOf(pod, lostHooks[home]); h != nil {
			p.What = fmt.Sprintf("the webhook %s of %s %s would stay down, and new pods be refused", h.Name, h.kind, h.config.GetName())
			p.Do = webhookAdvice
		} else if p.What, p.Do = c.refuge(without[home], pod); p.What == "" {
			continue
		}
		p.What = fmt.Sprintf("would not survive the loss of %s: %s", home, p.What)
		all = append(all, c.about(sets[i].Kind, sets[i].Object, p))
	}
	return all
}

// firstPlaced orders pods as they are given room: by priority, then the largest first.
func firstPlaced(a, b *corev1.Pod) int {
	memory := func(pod *corev1.Pod) int64 {
		requests := resource.PodRequests(pod, resource.PodResourcesOptions{})
		return requests.Memory().Value()
	}
	return cmp.Or(cmp.Compare(corehelpers.PodPriority(b), corehelpers.PodPriority(a)), cmp.Compare(memory(b), memory(a)),
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// soleDevice names one of the pod that only its own machine has; empty: there is none.
func (c comparison) soleDevice(pod *corev1.Pod) string {
	if deviceclaims.Any(pod) && c.Devices != nil && !slices.ContainsFunc(c.Nodes, func(n *corev1.Node) bool {
		_, err := c.Devices.Allocate(pod, n, func(types.UID) bool { return false })
		return n.Name != pod.Spec.NodeName && !errors.Is(err, deviceclaims.ErrNoDevice)
	}) {
		return "of its ResourceClaim"
	}
	requests := resource.PodRequests(pod, resource.PodResourcesOptions{})
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		has := func(n *corev1.Node) bool {
			return n.Name != pod.Spec.NodeName && !new(n.Status.Allocatable[name]).IsZero()
		}
		if strings.Contains(string(name), "/") && !new(requests[name]).IsZero() && !deviceclaims.Backs(pod, name) &&
			!slices.ContainsFunc(c.Nodes, has) {
			return string(name)
		}
	}
	return ""
}

// tie is what a pod declares that keeps it on its machine; empty: nothing.
func (c comparison) tie(pod *corev1.Pod, w workload) string {
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *corev1.Node) bool { return n.Name == pod.Spec.NodeName })
	selected := func(n *corev1.Node) bool {
		matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(n)
		return matches && err == nil
	}
	if w.Template.Spec.NodeName != "" || !slices.ContainsFunc(others, selected) {
		return "it selects no other machine"
	}
	if w.Kind == "StatefulSet" && pod.Annotations[volume.FailoverAnnotation] == volume.FailoverWait {
		return "it is annotated " + volume.FailoverAnnotation + ": wait"
	}
	shared := strings.Split(w.GetAnnotations()[compose.SharedAnnotation], ",")
	for i := range pod.Spec.Volumes {
		if v := &pod.Spec.Volumes[i]; v.HostPath != nil && writes(pod, v.Name) && !slices.Contains(shared, v.Name) {
			return "no other machine has what it writes to the hostPath " + v.HostPath.Path
		}
		namespace, name := claimref.Of(pod, &pod.Spec.Volumes[i])
		claim := find(c.Claims, func(claim *corev1.PersistentVolumeClaim) bool {
			return claim.Namespace == namespace && claim.Name == name
		})
		if claim == nil || pod.Spec.Volumes[i].Ephemeral != nil {
			continue
		}
		switch pv := find(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == claim.Spec.VolumeName }); {
		case claim.Annotations[volume.FailoverAnnotation] == volume.FailoverWait:
			return fmt.Sprintf("its %s is annotated %s: wait", c.claimCalled(namespace, name), volume.FailoverAnnotation)
		case pv == nil || volume.Kind(pv) == volume.KindReplicated:
		case pv.Spec.HostPath != nil || !slices.ContainsFunc(others, func(n *corev1.Node) bool { return storagehelpers.CheckNodeAffinity(pv, n.Labels) == nil }):
			return "no other machine has a copy of its " + c.claimCalled(namespace, name)
		}
	}
	return ""
}

func writes(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == name && !m.ReadOnly })
	})
}

func find[T any](all []*T, is func(*T) bool) *T {
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i]
	}
	return nil
}

// refuge puts a pod on a machine that could start it, or says why there is none.
func (c comparison) refuge(site *placement.Site, pod *corev1.Pod) (why, do string) {
	var full, lacking []string
	offLAN := 0
	for _, node := range site.Nodes() {
		if node == pod.Spec.NodeName {
			continue
		}
		switch err := site.Fits(pod, node); {
		case !c.Alive(node):
			full = append(full, node+" does not answer")
		case err != nil:
			full = append(full, node+" "+err.Error())
			if errors.As(err, new(placement.OffLANError)) {
				offLAN++
			}
		case c.Lacks(node, pod) != "":
			lacking = append(lacking, node+" lacks "+c.Lacks(node, pod))
		default:
			site.Move(pod, node)
			return "", ""
		}
	}
	some := func(all []string) string { return strings.Join(all[:min(len(all), 3)], "; ") }
	if len(lacking) > 0 {
		return "no other machine with room has its image (" + some(lacking) + ")",
			"unless it is being copied, load the image on all peers with `rookery image load FILE`; `rookery image list` shows which have it"
	}
	if offLAN > 0 && offLAN == len(full) {
		return "no other machine can give it its address on the LAN (" + some(full) + ")", "connect another peer to that LAN"
	}
	return "no other machine has room for it (" + some(full) + ")",
		"lower the resource requests of this or other workloads, or uncordon or add a machine"
}
