package deploy

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strconv"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// mostRenewed is the highest number that gets new IDs. Each takes a label, and a mistyped scale has to be reversible.
const mostRenewed = 100

// isOptional tells whether a change creates a claim of a replica that no template names. The replica runs without it
// too, so a quota that was enough for a project stays so.
func (u *upgrade) isOptional(c *change) bool {
	name := c.want.GetName()
	return c.want.GetKind() == kindClaim && c.live == nil && slices.ContainsFunc(u.changes, func(of *change) bool {
		return of.planned != nil && replica.OfClaim(of.planned, name) > 0 && !mounts(of.planned.Template.Spec, name)
	})
}

// doesWithout tells whether `up` goes on after the API has refused a change, and then warns.
func (u *upgrade) doesWithout(c *change, failure error) bool {
	if !apierrors.IsForbidden(failure) || !u.isOptional(c) {
		return false
	}
	u.warn("volumes", "%s gets no claim, and is lost when its container is recreated or moves: %s",
		alias.InProject(c.want), messageOf(failure))
	c.action = keep
	return true
}

// renewIDs gives the replicas that a change scales away other IDs for when they come back.
func (u *upgrade) renewIDs(ctx context.Context, c *change) error {
	labels, renewal := map[string]any{}, rand.Text()[:8]
	for n := c.planned.Replicas + 1; c.running.Kind == kindDeployment && n <= min(c.running.Replicas, mostRenewed); n++ {
		labels[replica.RenewedPrefix+strconv.Itoa(int(n))] = renewal
	}
	if len(labels) == 0 {
		return nil
	}
	return u.patch(ctx, c.key(), labels, "metadata", "labels")
}

// pruneReplicas deletes the claims of the replicas that are scaled away, so that new ones begin empty. That of the first
// stays, as at `down`.
func (u *upgrade) pruneReplicas(ctx context.Context) error {
	for _, c := range filter(u.changes, func(c *change) bool { return c.planned != nil && c.planned.Kind == kindDeployment }) {
		surplus := func(claim *v1.PersistentVolumeClaim) bool {
			n, _ := strconv.Atoi(claim.Annotations[replica.NumberAnnotation]) // or 0
			return n > max(int(c.planned.Replicas), 1) && ownerOf(claim) != "" && claim.Labels[compose.ServiceLabel] == c.planned.Name
		}
		if !slices.ContainsFunc(slices.Collect(maps.Values(u.survey.Site.Claims)), surplus) {
			continue
		}
		var staying []*v1.Pod
		err := u.until(ctx, func(s *snapshot) (bool, error) {
			if w := s.workload(c.key()); w != nil && !u.client.DryRun {
				staying = filter(w.Pods, replica.Live)
				return len(w.Current) <= int(c.planned.Replicas), nil
			}
			return true, nil
		})
		if err != nil {
			return err
		}
		if err := u.deleteClaims(ctx, u.before.objects, nil, func(claim *v1.PersistentVolumeClaim) bool {
			return surplus(claim) && !slices.ContainsFunc(staying, func(pod *v1.Pod) bool { return mounts(pod.Spec, claim.Name) })
		}); err != nil {
			return err
		}
	}
	return nil
}
