package deploy

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// warnOfUnclaimedReplicas names the running replicas that have an emptyDir where the plan has a claim for them.
// `rookery scale` and autoscalers add such replicas, and `up` does not recreate a container to give it a claim.
func (u *upgrade) warnOfUnclaimedReplicas() {
	for _, object := range u.plan.Objects {
		planned, is := object.(*appsv1.Deployment)
		if !is {
			continue
		}
		running, claims := u.before.workload(key{kindDeployment, planned.Name}), replica.Claims(planned)
		if running == nil {
			continue
		}
		unclaimed := func(v v1.Volume) bool { return v.EmptyDir != nil && claims[v.Name] != "" }
		for _, pod := range running.Current {
			if n := replica.Number(pod); n <= int(*planned.Spec.Replicas) && slices.ContainsFunc(pod.Spec.Volumes, unclaimed) {
				u.plan.Findings = append(u.plan.Findings, compose.Finding{
					Severity: compose.Warning, Path: servicePath(running.Services[0].Service),
					Message: fmt.Sprintf("replica %d was started without claims, so its anonymous volumes do not survive its "+
						"pod. Save their files with `rookery compose cp --index %[1]d`, and then run `up --force-recreate`", n),
				})
			}
		}
	}
}
