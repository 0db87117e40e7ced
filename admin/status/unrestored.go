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

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
)

// unrestored offers the data that has not gone back with a failed update, where neither its Source nor
// [comparison.undoOf] does: after a revert, or beside data that has gone back.
func (c comparison) unrestored(cp *checkpoint.Checkpoint) adminwire.Problem {
	if cp.Spec.Armed || !cp.Restorable() || c.Now.Sub(cp.Status.TakenAt.Time) > undoneNews || len(c.byHand(cp)) > 0 ||
		!c.givenUp(cp) {
		return adminwire.Problem{}
	}
	ref := delivery.Checkpoint(cp.Ref())
	if cp.LeaderUndoes() && c.isLast(cp) && c.undoOf(cp).Cure.Action == adminwire.CureUndoData ||
		slices.ContainsFunc(c.Sources, func(s *delivery.Source) bool {
			good := func(r *delivery.Revision) bool { return r != nil && slices.Contains(r.Checkpoints, ref) }
			rejected := s.Status.Rejected
			return good(s.Status.Current) || good(s.Status.Previous) || rejected != nil && slices.Contains(rejected.Checkpoints, ref)
		}) {
		return adminwire.Problem{}
	}
	return adminwire.Problem{
		ID: "left", Severity: adminwire.Remark, Do: c.wayBack(cp),
		What: fmt.Sprintf("has claim %s as of %s, before an update that did not succeed; that data was not restored",
			c.claimsOf(cp, cp.Select(checkpoint.Request{}).Claims...), cp.Status.TakenAt.UTC().Format(time.RFC3339)),
	}
}

// givenUp tells whether a new version of the update has run, has never served, and has no pod any more. It does not count
// once its data has gone back to an earlier Checkpoint.
func (c comparison) givenUp(cp *checkpoint.Checkpoint) bool {
	usage := cp.Status.Outcome.Usage
	return slices.ContainsFunc(slices.Collect(maps.Keys(usage)), func(key string) bool {
		kind, name, _ := strings.Cut(key, "/")
		mended := slices.ContainsFunc(c.Checkpoints, func(other *checkpoint.Checkpoint) bool {
			return other.Namespace == cp.Namespace && other.Status.TakenAt.Before(&cp.Status.TakenAt) &&
				other.RestoredFor(kind, name) && cp.Status.TakenAt.Before(&other.Status.Since)
		})
		return usage[key].Failing() && !mended && !slices.ContainsFunc(c.podsOf[owner{kind, cp.Namespace, name}], cp.IsNew)
	})
}

// byHand are the claims of a Checkpoint that a person has restored since it was taken, and so has decided on.
func (c comparison) byHand(cp *checkpoint.Checkpoint) (claims []string) {
	for _, v := range cp.Status.Volumes {
		i := slices.IndexFunc(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == v.Name })
		if i >= 0 && v.Epoch > 0 && new(volume.RecordOf(c.Volumes[i], nil)).RestoredSince(v.Epoch) &&
			slices.Contains(cp.Select(checkpoint.Request{}).Claims, v.Claim) {
			claims = append(claims, v.Claim)
		}
	}
	return claims
}

// dataOf is what has become of the data of a rejected revision. The Source does not learn of a later restore by hand.
func (c comparison) dataOf(r *delivery.Rejected) string {
	for _, cp := range c.Checkpoints {
		if claims := c.byHand(cp); len(claims) > 0 && slices.Contains(r.Checkpoints, delivery.Checkpoint(cp.Ref())) {
			return fmt.Sprintf("claim %s was then restored by hand", c.claimsOf(cp, claims...))
		}
	}
	return r.Data
}

func (c comparison) wayBack(cp *checkpoint.Checkpoint) string {
	claim := "NAME"
	if claims := cp.Select(checkpoint.Request{}).Claims; len(claims) == 1 {
		claim = c.claimsOf(cp, claims[0])
	}
	return "if the new version has damaged the data, " + plan.RestoreCommand(delivery.Checkpoint(cp.Ref()), claim) +
		" restores it, and keeps later writes separately"
}

// danglingLinks are the workloads whose [checkpoint.LinkAnnotation] names one that does not exist.
func (c comparison) danglingLinks() (all []adminwire.Problem) {
	check := func(kind string, o metav1.Object, template corev1.PodTemplateSpec) {
		for _, name := range checkpoint.Links(template.Annotations) {
			is := func(other metav1.Object) bool {
				return other.GetNamespace() == o.GetNamespace() && other.GetName() == name
			}
			if slices.ContainsFunc(c.Deployments, func(d *appsv1.Deployment) bool { return is(d) }) ||
				slices.ContainsFunc(c.StatefulSets, func(s *appsv1.StatefulSet) bool { return is(s) }) {
				continue
			}
			all = append(all, c.about(kind, o, adminwire.Problem{
				ID: "undo-with", Early: adminwire.Hidden, Patience: settleTime,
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
