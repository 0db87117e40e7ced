package deploy

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// keepStopped has the planned workload make no pods.
func (c *change) keepStopped() error {
	value, path := stopSwitch(c.planned)
	return unstructured.SetNestedField(c.want.Object, value, path...)
}

// leaveStopped has [UpOptions.NoStart] replace the workloads that it recreates. An update would start their new pods.
func (u *upgrade) leaveStopped() error {
	for _, c := range u.changes {
		if u.options.NoStart && c.newPods && c.running != nil && !c.running.Stopped {
			c.action = replace
			if err := c.keepStopped(); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitCreated returns when the containers of [UpOptions.NoStart] have their IDs, which come from their ReplicaSets.
func (u *upgrade) awaitCreated(ctx context.Context) error {
	if !u.options.NoStart || u.client.DryRun {
		return nil
	}
	return u.until(ctx, func(s *snapshot) (bool, error) {
		return !slices.ContainsFunc(u.changes, func(c *change) bool {
			w := s.workload(c.key())
			return c.newPods && w != nil && w.Kind == kindDeployment && !w.View.Observed
		}), nil
	})
}
