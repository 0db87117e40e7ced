package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/delivery/plan"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/rollout"
)

// undoneNews is for how long an automatic undo is a warning. It is a remark afterwards, until the next update.
const undoneNews = 24 * time.Hour

// undone are the updates that were taken back without being asked for, and what became of their data.
func (c comparison) undone() (all []admin.Problem) {
	for _, set := range c.StatefulSets {
		if why := rollout.StatefulTakenBack(set); why != "" && set.DeletionTimestamp == nil {
			all = append(all, c.about("StatefulSet", set, admin.Problem{
				ID: "undone", What: reasoned("was rolled back", why),
				Do: fmt.Sprintf("correct that and update it again, or give the version up: "+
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
		if p := c.leftAlone(cp); p.What != "" {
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

func (c comparison) undoOf(cp *checkpoint.Checkpoint) admin.Problem {
	undone, taken := cp.Status.Outcome.Undone, cp.Status.TakenAt.UTC().Format(time.RFC3339)
	switch automatic := cp.Spec.Undo != nil && cp.Spec.Undo.Reason != "" && undone != nil && !cp.Undoing(); {
	case automatic && undone.Refused != "" && cp.Undecided():
		return admin.Problem{
			Severity: admin.Critical,
			What:     reasoned("cannot be restored, so its failed update is not undone", undone.Refused),
			Do:       "correct that, and it goes on by itself; `rollout undo` takes the version back without the data",
		}
	case automatic && cp.UndoRestores():
		claims := "its claims have"
		if part := cp.Status.Restore.Part; part != nil {
			claims = "claim " + strings.Join(part.Claims, " and ") + " has"
		}
		p := admin.Problem{
			What: reasoned("was restored, and "+claims+" the data of "+taken+" again, because the update failed",
				cp.Spec.Undo.Reason, strings.Join(slices.Concat(undone.Left, losses(cp)), "; ")),
			Do: "correct the new version; what it wrote is in `rookery volumes kept`. Deleting the Checkpoint ends this warning",
		}
		if c.Now.Sub(undone.At.Time) > undoneNews && len(undone.Left) == 0 {
			p.Severity = admin.Remark
		}
		return p
	case automatic && undone.Refused == "" && cp.Status.Outcome.Started && cp.Status.Restore != nil &&
		cp.Status.Restore.ID == cp.Spec.Undo.ID:
		return admin.Problem{
			What: reasoned("could not be restored, so the old version has the data that the failed one left",
				cp.Status.Restore.Refused),
			Do: "check the application, and restore its claims from a backup if need be. " +
				"Deleting the Checkpoint ends this warning",
		}
	}
	if w := c.rolledBack(cp); w.Name != "" && cp.Status.Phase == checkpoint.Taken && cp.Status.Outcome.Started {
		name := strings.ToLower(w.Kind) + "/" + w.Name
		return admin.Problem{
			Severity: admin.Remark,
			What: "has the data of " + taken + ", from before the failed update of " + name +
				", which was rolled back without it",
			Do: fmt.Sprintf("%s; `rookery -n %s rollout undo --with-data %s` does so for all claims of the update",
				wayBack(cp), cp.Namespace, name),
			Cure: admin.Cure{Action: admin.CureUndoData, Label: "Undo with data", Object: w},
		}
	}
	return admin.Problem{}
}

// leftAlone offers the data that has not gone back with a failed update, where neither its Source nor [comparison.undoOf]
// does: after a revert, or beside data that has.
func (c comparison) leftAlone(cp *checkpoint.Checkpoint) admin.Problem {
	failed := slices.ContainsFunc(slices.Collect(maps.Values(cp.Status.Outcome.Usage)), checkpoint.Usage.Failing)
	offered := cp.LeaderUndoes() && !cp.UndoRestores() || slices.ContainsFunc(c.Sources, func(s *delivery.Source) bool {
		return s.Status.Rejected != nil && slices.Contains(s.Status.Rejected.Checkpoints, delivery.Checkpoint(cp.Ref())) ||
			s.Status.Current != nil && slices.Contains(s.Status.Current.Checkpoints, delivery.Checkpoint(cp.Ref())) // it was good
	})
	if !failed || offered || cp.Spec.Armed || !cp.Restorable() || c.Now.Sub(cp.Status.TakenAt.Time) > undoneNews || !c.isLast(cp) {
		return admin.Problem{}
	}
	return admin.Problem{
		ID: "left", Severity: admin.Remark, Do: wayBack(cp),
		What: fmt.Sprintf("has claim %s as of %s, before an update that failed; that data was not taken back",
			strings.Join(cp.Select(checkpoint.Request{}).Claims, " and "), cp.Status.TakenAt.UTC().Format(time.RFC3339)),
	}
}

func wayBack(cp *checkpoint.Checkpoint) string {
	claim := "NAME"
	if claims := cp.Select(checkpoint.Request{}).Claims; len(claims) == 1 {
		claim = claims[0]
	}
	return "if the new version has damaged the data, " + plan.RestoreCommand(delivery.Checkpoint(cp.Ref()), claim) +
		" takes it back, and sets aside all that was written since"
}

// danglingLinks are the workloads whose [checkpoint.LinkAnnotation] names one that does not exist.
func (c comparison) danglingLinks() (all []admin.Problem) {
	check := func(kind string, o metav1.Object, template corev1.PodTemplateSpec) {
		for _, name := range checkpoint.Links(template.Annotations) {
			is := func(other metav1.Object) bool {
				return other.GetNamespace() == o.GetNamespace() && other.GetName() == name
			}
			if slices.ContainsFunc(c.Deployments, func(d *appsv1.Deployment) bool { return is(d) }) ||
				slices.ContainsFunc(c.StatefulSets, func(s *appsv1.StatefulSet) bool { return is(s) }) {
				continue
			}
			all = append(all, c.about(kind, o, admin.Problem{
				ID: "undo-with", Early: admin.Hidden, Patience: settleTime,
				What: fmt.Sprintf("has %q in %s, which is no Deployment or StatefulSet of its namespace", name, checkpoint.LinkAnnotation),
				Do:   fmt.Sprintf("name one that `rookery -n %s get deployments,statefulsets` lists", o.GetNamespace()),
			}))
			return
		}
	}
	for _, d := range c.Deployments {
		check("Deployment", d, d.Spec.Template)
	}
	for _, s := range c.StatefulSets {
		check("StatefulSet", s, s.Spec.Template)
	}
	return all
}

// losses are what a restore has cost beside the writes of the failed version.
func losses(cp *checkpoint.Checkpoint) (all []string) {
	for _, w := range cp.Status.Outcome.Stayed {
		kind, name, _ := strings.Cut(w, "/")
		if cp.RestoredFor(kind, name) && !cp.Status.Outcome.Usage[w].New {
			all = append(all, w+" had gone on serving, and its writes went back too")
		}
	}
	for _, claim := range cp.Status.Deleted {
		all = append(all, "claim "+claim+" was deleted by the update, and has not come back")
	}
	return all
}

// rolledBack names a workload of a Checkpoint that was rolled back automatically; zero: none was.
func (c comparison) rolledBack(cp *checkpoint.Checkpoint) admin.Object {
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
	return admin.Object{}
}
