package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Unenforced are the problems of a peer whose kernel lacks controllers; found is what [check.Controllers] says of u.
// Each is a warning while a pod on that peer has such a limit, and a remark otherwise. pods may be those of all peers.
func Unenforced(peer string, u runtime.Unenforced, found []check.Finding, pods []*corev1.Pod) (all []adminwire.Problem) {
	what := map[corev1.ResourceName]string{corev1.ResourceMemory: check.MemoryLimits, corev1.ResourceCPU: check.CPULimits}
	limited := map[string][]string{}
	for _, pod := range pods {
		if pod.Spec.NodeName != peer || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			continue
		}
		for _, name := range spec.UnenforcedLimits(pod, u) {
			limited[what[name]] = append(limited[what[name]], pod.Namespace+"/"+pod.Name)
		}
	}
	for _, f := range found {
		if f.Level == check.OK {
			continue
		}
		p := adminwire.Problem{
			ID: adminwire.PeerID(peer, strings.ToLower(strings.ReplaceAll(f.What, " ", "-"))), Severity: adminwire.Remark,
			What: fmt.Sprintf("on %s, %s are %s", peer, f.What, f.Found), Do: f.Cure,
		}
		if names := limited[f.What]; len(names) > 0 {
			p.Severity, p.What = adminwire.Warning, p.What+". Pods with such a limit: "+slices.Min(names)
			if len(names) > 1 {
				p.What += fmt.Sprintf(" and %d more", len(names)-1)
			}
		}
		all = append(all, p)
	}
	return all
}
