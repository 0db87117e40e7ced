package status

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// unpluggedGuests are the Deployments that run without a network, because the pod whose network they joined has ended.
func (c comparison) unpluggedGuests() (all []adminwire.Problem) {
	for _, d := range c.Deployments {
		guest := find(c.podsOf[owner{"Deployment", d.Namespace, d.Name}], func(pod *corev1.Pod) bool {
			return podoptions.IsGuest(pod) && runsContainer(pod)
		})
		if guest == nil {
			continue
		}
		owners := slices.DeleteFunc(slices.Clone(c.Pods), func(pod *corev1.Pod) bool { return !podoptions.Joins(guest, pod) })
		if slices.ContainsFunc(owners, runsContainer) {
			continue
		}
		name, do := "the pod whose network it joins", "start that one, or stop this one too"
		if len(owners) > 0 && c.serviceOf(owners[0]).exists() {
			s := c.serviceOf(owners[0])
			name, do = "service "+s.names[0], fmt.Sprintf("run %s; or stop this one too", s.command("start"))
		}
		all = append(all, c.about("Deployment", d, adminwire.Problem{
			ID: "network", Patience: settleTime, What: "has no network, because " + name + " is not running", Do: do,
		}))
	}
	return all
}

func runsContainer(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.State.Running != nil })
}
