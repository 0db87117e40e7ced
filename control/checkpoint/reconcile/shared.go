package reconcile

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// borrowedBy returns the claims of other namespaces that the workloads of a Checkpoint have.
func borrowedBy(cp *checkpoint.Checkpoint, pods []*corev1.Pod) (keys []string) {
	for _, pod := range pods {
		if _, listed := cp.Workload(workloads.Of(pod)); listed {
			for _, v := range pod.Spec.Volumes {
				if key := claimref.Borrowed(&v); key != "" && !slices.Contains(keys, key) {
					keys = append(keys, key)
				}
			}
		}
	}
	return keys
}

// unshared is a [executor.Obstacle] if a claim is lent, or is used with a borrowed one. No Checkpoint observes the pods of
// the other namespace, which may have served.
func (s *set) unshared(ctx context.Context, cp *checkpoint.Checkpoint, key string) error {
	for _, other := range cp.Status.Uncovered {
		if strings.Contains(other, "/") {
			return executor.Gone("claim %s is used with %s of another project, so it is rolled back only on request",
				lookup.Claim(ctx, s.API, "", key), s.shown(ctx, cp, other))
		}
	}
	claim, err := s.API.CoreV1().PersistentVolumeClaims(cp.Namespace).Get(ctx, path.Base(key), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("read claim %s: %w", key, err)
	}
	if others := claimref.Borrowers(claim); len(others) > 0 {
		return executor.Gone("project %s uses claim %s too, so it is rolled back only on request", others[0], alias.Name(claim))
	}
	return nil
}
