package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// undoneNews is for how long an automatic undo is a warning. It is a remark afterwards, until the next update.
const undoneNews = 24 * time.Hour

// undone are the updates that were taken back without being asked for, and what became of their data.
func (c comparison) undone() (all []adminwire.Problem) {
	for _, set := range c.StatefulSets {
		if why := rollout.StatefulTakenBack(set); why != "" && set.DeletionTimestamp == nil {
			all = append(all, c.about("StatefulSet", set, adminwire.Problem{
				ID: "undone", What: reasoned("was rolled back", why),
				Do: fmt.Sprintf("apply a version that works, or stay with the old one: "+
					"`rookery -n %s annotate statefulset %s %s-`",
					set.Namespace, set.Name, rollout.UndoneAnnotation),
			}))
		}
	}
	for _, cp := range c.Checkpoints {
		if p := c.undoOf(cp); p.What != "" && cp.LeaderUndoes() && c.isLast(cp) {
			p.ID = "undone"
			all = append(all, c.about(checkpoint.Kind, cp, p))
		}
		if p := c.unrestored(cp); p.What != "" {
			all = append(all, c.about(checkpoint.Kind, cp, p))
		}
	}
	return all
}

func (c comparison) isLast(cp *checkpoint.Checkpoint) bool {
	near := slices.DeleteFunc(slices.Clone(c.Checkpoints), func(o *checkpoint.Checkpoint) bool {
		return o.Namespace != cp.Namespace
	})
	return slices.ContainsFunc(cp.Spec.Workloads, func(w checkpoint.Workload) bool {
		return checkpoint.Last(near, w.Kind, w.Name) == cp
	})
}

func (c comparison) undoOf(cp *checkpoint.Checkpoint) adminwire.Problem {
	undone, taken := cp.Status.Outcome.Undone, cp.Status.TakenAt.UTC().Format(time.RFC3339)
	switch automatic := cp.Spec.Undo != nil && cp.Spec.Undo.Reason != "" && undone != nil && !cp.Undoing(); {
	case automatic && undone.Refused != "" && cp.Undecided():
		return adminwire.Problem{
			Severity: adminwire.Critical,
			What:     reasoned("cannot be restored, so its failed update is not undone", undone.Refused),
			Do: "check its volumes with `rookery volumes`; the restore is retried. " +
				"`rookery rollout undo` rolls back without the data",
		}
	case automatic && cp.UndoRestores():
		claims := "its claims have"
		if part := cp.Status.Restore.Part; part != nil {
			claims = "claim " + c.claimsOf(cp, part.Claims...) + " has"
		}
		p := adminwire.Problem{
			What: reasoned("was restored, and "+claims+" the data of "+taken+" again, because the update failed",
				cp.Spec.Undo.Reason, strings.Join(slices.Concat(undone.Left, c.losses(cp)), "; ")),
			Do: "correct the new version; what it wrote is in `rookery volumes kept`. " + dismissal(cp), See: adminwire.SeeKept,
		}
		if c.Now.Sub(undone.At.Time) > undoneNews && len(undone.Left) == 0 {
			p.Severity = adminwire.Remark
		}
		return p
	case automatic && undone.Refused == "" && cp.Status.Outcome.Started && cp.Status.Restore != nil &&
		cp.Status.Restore.ID == cp.Spec.Undo.ID:
		return adminwire.Problem{
			What: reasoned("could not be restored, so the old version has the data that the failed one left",
				cp.Status.Restore.Refused),
			Do: "check the application, and restore its claims from a backup if need be. " +
				dismissal(cp),
		}
	}
	if w := c.rolledBack(cp); w.Name != "" && cp.Status.Phase == checkpoint.Taken && cp.Status.Outcome.Started &&
		len(c.byHand(cp)) == 0 {
		name := strings.ToLower(w.Kind) + "/" + w.Name
		return adminwire.Problem{
			Severity: adminwire.Remark,
			What: "has the data of " + taken + ", from before the failed update of " + name +
				", which was rolled back without it",
			Do: fmt.Sprintf("%s; `rookery -n %s rollout undo --with-data %s` does so for all claims of the update",
				c.wayBack(cp), cp.Namespace, name),
			Cure: adminwire.Cure{Action: adminwire.CureUndoData, Label: "Undo with data", Object: w},
		}
	}
	return adminwire.Problem{}
}

// losses are what a restore has cost beside the writes of the failed version.
func (c comparison) losses(cp *checkpoint.Checkpoint) (all []string) {
	for _, w := range cp.Status.Outcome.Stayed {
		kind, name, _ := strings.Cut(w, "/")
		if cp.RestoredFor(kind, name) && !cp.Status.Outcome.Usage[w].New {
			all = append(all, w+" kept running, so its writes were rolled back too")
		}
	}
	for _, claim := range cp.Status.Deleted {
		all = append(all, "claim "+c.claimsOf(cp, claim)+" was deleted by the update, and can be restored only while its data is kept")
	}
	return all
}

// rolledBack names a workload of a Checkpoint that was rolled back automatically; zero: none was.
func (c comparison) rolledBack(cp *checkpoint.Checkpoint) adminwire.Object {
	for _, d := range c.Deployments {
		if _, has := cp.Workload("Deployment", d.Name); has && d.Namespace == cp.Namespace && rollout.TakenBack(d.Status) != "" {
			return objectOf("Deployment", d)
		}
	}
	for _, s := range c.StatefulSets {
		if _, has := cp.Workload("StatefulSet", s.Name); has && s.Namespace == cp.Namespace && rollout.StatefulTakenBack(s) != "" {
			return objectOf("StatefulSet", s)
		}
	}
	return adminwire.Object{}
}
