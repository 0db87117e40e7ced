package status

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/peer/admin"
)

// unfinishedProjects are the Compose projects that are applied in part. Nothing finishes that by itself, and a service that
// was removed and not created again leaves no other trace.
func (c comparison) unfinishedProjects() (all []admin.Problem) {
	for _, project := range c.UnfinishedProjects {
		all = append(all, c.about("Project", &metav1.ObjectMeta{Namespace: project.Namespace, Name: project.Name}, admin.Problem{
			ID: "unfinished", Early: admin.Hidden, Patience: busyTime,
			What: "is only partly as its Compose files say: applying them has failed, or was interrupted",
			Do: fmt.Sprintf("apply them again, in the console or with `rookery compose up -d`; or give it up: `rookery compose -p %s down`",
				project.Name),
		}))
	}
	return all
}
