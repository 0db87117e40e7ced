package status

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// unfinishedProjects are the Compose projects that are applied in part. Nothing finishes that by itself, and a service that
// was removed and not created again leaves no other trace.
func (c comparison) unfinishedProjects() (all []adminwire.Problem) {
	for _, project := range c.UnfinishedProjects {
		all = append(all, c.about("Project", &metav1.ObjectMeta{Namespace: project.Namespace, Name: project.Name}, adminwire.Problem{
			ID: "unfinished", Early: adminwire.Hidden, Patience: busyTime,
			What: "is only partly deployed: applying its Compose files failed or was interrupted",
			Do: fmt.Sprintf("apply them again, in the console or with `rookery compose up -d`; or remove the project: "+
				"`rookery compose -p %s down`", project.Name),
		}))
	}
	return all
}

// orphanedFolders are the claims that have lost their live folder. Whoever edits that changes nothing for the service.
func (c comparison) orphanedFolders() (all []adminwire.Problem) {
	for _, claim := range c.Claims {
		if s := folder.StatusOf(claim); s.State == folder.Orphaned && s.Path != "" && claim.DeletionTimestamp == nil &&
			(c.mounted(claim) || len(claimref.Borrowers(claim)) > 0) {
			all = append(all, c.about("claim", claim, adminwire.Problem{
				ID: "folder", Early: adminwire.Hidden, Patience: settleTime,
				What: fmt.Sprintf("is disconnected from %s: its data was restored, "+
					"or that path's machine has left the cluster", s.Path),
				Do: "run `rookery compose up -d --folders=live` in the project's directory, " +
					"on the peer that should hold the folder",
			}))
		}
	}
	return all
}

// lentClaims are those that were deleted while other projects are up with their folders.
func (c comparison) lentClaims() (all []adminwire.Problem) {
	for _, claim := range c.Claims {
		if others := strings.Join(claimref.Borrowers(claim), ", "); others != "" && claim.DeletionTimestamp != nil {
			all = append(all, c.about("claim", claim, adminwire.Problem{
				ID:   "lent",
				What: fmt.Sprintf("was deleted, and stays while other projects use %s: %s", folder.StatusOf(claim).Path, others),
				Do:   "run `rookery compose down` for each of these, and then `up -d`, first for the project with the outermost directory",
			}))
		}
	}
	return all
}
