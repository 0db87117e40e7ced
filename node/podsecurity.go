package node

import (
	"crypto/sha256"
	"fmt"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// checkOptions says why nothing may be created from this version of the pod: its options are invalid, or its namespace's
// Pod Security level forbids them. The API checks that too, but not that of a peer which does not know the options.
// Options that have passed once stay allowed, as a pod does whose namespace gets a stricter level.
func (a *admission) checkOptions(p podContext) error {
	pod, options := p.pod, p.options
	text, has := pod.Annotations[podoptions.Annotation]
	if !has || p.optionsErr != nil {
		return p.optionsErr
	}
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	if a.options == digest {
		return nil
	}
	if errs := options.Validate(nil, &pod.Spec); len(errs) > 0 {
		return fmt.Errorf("annotation %s: %w", podoptions.Annotation, errs.ToAggregate())
	}
	if len(options.BeyondBaseline()) > 0 {
		namespace, err := p.a.api.namespaces.Get(pod.Namespace)
		if err != nil {
			return fmt.Errorf("read the Pod Security level: %w", err)
		}
		if podoptions.AllowsRawSockets(namespace) {
			options = options.WithoutRawSockets()
		}
		if err := options.CheckLevel(namespace.Labels[podoptions.EnforceLabel]); err != nil {
			return fmt.Errorf("the pod violates %w", err)
		}
	}
	a.options = digest
	return nil
}
