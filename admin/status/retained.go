package status

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/delivery"
)

// maxRetained is how many of them a problem names.
const maxRetained = 3

// retained is what a Source has not pruned, and nothing else uses. Deleting is advised only for what has no data.
func (c comparison) retained(s *delivery.Source) (all []adminwire.Problem) {
	if s.Status.Update != nil { // it may still need them
		return nil
	}
	var data, others []string
	for _, item := range s.Status.Retained {
		switch claims := c.claimsIn(item); {
		case c.inUse(item) || slices.ContainsFunc(claims, c.mounted):
		case len(claims) > 0:
			data = append(data, item.Kind+" "+c.aliases().Name(path.Join(item.Namespace, item.Name)))
		default:
			others = append(others, item.String())
		}
	}
	remark := func(id, what string, names []string, do string) {
		if len(names) > maxRetained {
			names = append(names[:maxRetained], fmt.Sprintf("%d more", len(names)-maxRetained))
		}
		if len(names) > 0 {
			all = append(all, adminwire.Problem{ID: id, Severity: adminwire.Remark, What: what + strings.Join(names, ", "), Do: do})
		}
	}
	remark("retained", "no longer declares these objects, which were not pruned: ",
		others, "delete them if they are not needed")
	remark("retained-data", "has left data behind that no workload mounts: ", data,
		"a claim with another name has none of this data: to get it back, declare and mount the claim under its old name")
	return all
}

// claimsIn are the bound claims whose data may go if an item is deleted.
func (c comparison) claimsIn(item delivery.Item) []*corev1.PersistentVolumeClaim {
	return slices.DeleteFunc(slices.Clone(c.Claims), func(claim *corev1.PersistentVolumeClaim) bool {
		holders := []delivery.Item{
			{Kind: "PersistentVolumeClaim", Namespace: claim.Namespace, Name: claim.Name},
			{Kind: "PersistentVolume", Name: claim.Spec.VolumeName}, {Kind: "Namespace", Name: claim.Namespace},
		}
		return claim.Spec.VolumeName == "" || !slices.Contains(holders, item)
	})
}

// inUse tells whether a Source has an item now, or something inside it.
func (c comparison) inUse(item delivery.Item) bool {
	return slices.ContainsFunc(c.Sources, func(s *delivery.Source) bool {
		return slices.ContainsFunc(s.Status.Inventory, func(has delivery.Item) bool {
			return has == item || item.Kind == "Namespace" && has.Namespace == item.Name
		})
	})
}

// mounted tells whether a pod has a claim, or a workload that may have no pod at the moment.
func (c comparison) mounted(claim *corev1.PersistentVolumeClaim) (found bool) {
	look := func(namespace string, spec *corev1.PodSpec) {
		found = found || namespace == claim.Namespace && slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim.Name
		})
	}
	for _, pod := range c.Pods {
		if pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed {
			look(pod.Namespace, &pod.Spec)
		}
	}
	for _, d := range c.Deployments {
		look(d.Namespace, &d.Spec.Template.Spec)
	}
	for _, set := range c.StatefulSets {
		look(set.Namespace, &set.Spec.Template.Spec)
	}
	for _, job := range c.CronJobs {
		look(job.Namespace, &job.Spec.JobTemplate.Spec.Template.Spec)
	}
	return found
}
