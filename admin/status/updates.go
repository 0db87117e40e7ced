package status

import (
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// strategies are the Deployments whose annotations about updates cannot be read. The API refuses such ones, but an earlier
// version may have stored them.
func (c comparison) strategies() (all []adminwire.Problem) {
	for _, d := range c.Deployments {
		if _, err := rollout.ParseWay(d.Annotations); err != nil && d.DeletionTimestamp == nil {
			all = append(all, c.about("Deployment", d, adminwire.Problem{
				ID: "update", What: reasoned("is updated by its spec.strategy only", err.Error()),
				Do: "correct the annotation: " + command("edit deployment", d),
			}))
		}
	}
	return all
}

// retryCure is what to do about a version that was taken back; "": none was.
func retryCure(workload metav1.Object) string {
	d, ok := workload.(*appsv1.Deployment)
	if !ok || rollout.TakenBack(d.Status) == "" {
		return ""
	}
	return "try the update again with " + command("rollout retry", d) +
		", or stay with the old version: " + command("rollout undo deployment", d)
}
