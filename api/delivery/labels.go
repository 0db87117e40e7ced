package delivery

import (
	"crypto/sha256"
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// ReleaseAnnotation has the Helm release as part of which a Source has applied the object, as NAMESPACE/NAME. It is
	// empty for a plain manifest.
	ReleaseAnnotation = "delivery.rookery.io/release"
	// DigestLabel of a Helm release's Secret stands for the chart and the values.
	DigestLabel = "delivery.rookery.io/digest"
	// HookAnnotation of a Helm hook stands for the update that has started it, so that this does not start it again.
	HookAnnotation = "delivery.rookery.io/hook-run"
	// PruneAnnotation is "false" on an object that is never pruned, and "true" on one that is although it holds data.
	PruneAnnotation = "delivery.rookery.io/prune"
	// ReplaceableAnnotation is "true" on a claim in whose place a revision may mount a new, empty one.
	ReplaceableAnnotation = "delivery.rookery.io/replaceable"
)

// Owner is NAMESPACE.NAME. If that is too long for a label, it ends in a hash.
func (s *Source) Owner() string {
	owner := s.Namespace + "." + s.Name
	if len(owner) <= validation.LabelValueMaxLength {
		return owner
	}
	return fmt.Sprintf("%.46s_%.8x", owner, sha256.Sum256([]byte(owner)))
}
