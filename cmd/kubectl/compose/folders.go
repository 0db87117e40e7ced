package compose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func foldersFlag(f *pflag.FlagSet, mode *string) {
	f.Var(choice{mode, []string{compose.LiveFolders, compose.CopiedFolders, compose.ImportedFolders, compose.RemoteFolders}}, "folders",
		"live: replicate the bind mounts in place, here, absolute paths too; copy: give a new project copies of them; "+
			"import: move a project here, with the files that are here; remote: use its data where that is")
}

// tellSurvival is the last line of `up`. A user who may not list the peers gets none.
func (s *session) tellSurvival(ctx context.Context, plan *compose.Plan) {
	client, err := s.client()
	if err != nil || s.progress == "quiet" || s.progress == "json" {
		return
	}
	all, unlisted := client.Peers.(peers).Peers(ctx)
	volumes, err := client.Peers.(peers).Volumes(ctx)
	uncopied := slices.ContainsFunc(volumes, func(v admin.Volume) bool {
		return strings.HasPrefix(v.Claim, plan.Namespace+"/") && v.Kind == volume.KindReplicated &&
			!slices.ContainsFunc(v.Copies, func(c inventory.Copy) bool { return c.At != nil && !c.Outdated && !c.Away })
	})
	if unlisted == nil {
		s.report().line(survival(plan, len(all), uncopied || err != nil))
	}
}

// survival counts witnesses among the peers. uncopied: a volume is not known to have a copy yet.
func survival(plan *compose.Plan, peers int, uncopied bool) string {
	if len(plan.Ineffective) > 0 {
		return fmt.Sprintf("In project %s, %s will not work without control of Docker: see the warning above.",
			plan.Project, strings.Join(plan.Ineffective, " and "))
	}
	ties := plan.Ties
	if peers < 3 {
		ties = slices.Concat([]string{"the cluster's size (it takes three peers, or two and a witness)"}, ties)
	}
	if len(ties) == 0 && uncopied {
		return fmt.Sprintf("Project %s survives the loss of its machine as soon as `rookery volumes` shows its copies.", plan.Project)
	} else if len(ties) == 0 {
		return fmt.Sprintf("Project %s survives the loss of its machine.", plan.Project)
	}
	return fmt.Sprintf("Project %s does not survive the loss of its machine, because of %s.", plan.Project, strings.Join(ties, "; "))
}
