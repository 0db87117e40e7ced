package backups

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

// Problems are the reasons, known without a try, for which the site's next backup would fail.
func (s *Site) Problems() []adminwire.Problem {
	p, _, err := s.read()
	owner, _ := p.directory()
	switch {
	case err != nil || p.To == "" || p.Off || s.cfg.Suspended != nil: // the scheduler tells the error
	case owner != "" && owner != s.cfg.Self && !slices.Contains(s.cfg.Roster.Living(), owner):
		return []adminwire.Problem{{
			ID:   "backup/on/" + owner,
			What: fmt.Sprintf("backups can be neither made nor restored: they are on %s, which is down or was removed", owner),
			Do:   "unless " + owner + " comes back, move its disk to another peer, and run `rookery backup schedule PEER:/PATH`",
		}}
	}
	return nil
}

// grace is how old data has to be for its lack of a backup to be a warning. Until then somebody may only be trying things.
const grace = 24 * time.Hour

// Unsaved is the problem that the site has volumes in use, and no schedule that saves them.
func Unsaved(to schedule.Settings, volumes []*v1.PersistentVolume, now time.Time) []adminwire.Problem {
	if to.Off || to.To != "" && to.SavesVolumes() {
		return nil
	}
	p := adminwire.Problem{ID: "backup/none", Severity: adminwire.Remark}
	var claims []string
	for _, pv := range volumes {
		if pv.Spec.ClaimRef != nil && pv.Status.Phase == v1.VolumeBound && volume.Kind(pv) != "" {
			claims = append(claims, alias.ClaimOf(pv, ""))
			if to.To == "" && now.Sub(pv.CreationTimestamp.Time) > grace { // a schedule without volumes was chosen so
				p.Severity = adminwire.Warning
			}
		}
	}
	if slices.Sort(claims); len(claims) == 0 {
		return nil
	}
	if len(claims) > 3 {
		claims = append(claims[:2], fmt.Sprintf("and %d more volumes", len(claims)-2))
	}
	p.What = "no scheduled backup saves the data of " + strings.Join(claims, ", ")
	switch {
	case to.To == "":
		p.Do = "run `rookery backup schedule DESTINATION`; or `rookery backup schedule --off` if you back up in another way"
	case to.Store != nil:
		p.Do = "run `rookery backup schedule --volumes`"
	default:
		p.Do = "remove `backup-volumes: false` on every peer, or run `rookery backup schedule DESTINATION`"
	}
	return []adminwire.Problem{p}
}
