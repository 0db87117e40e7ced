package apply

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/compose/facts"
	"github.com/rundigitalplatform/rookery/compose/survey"
)

// inspector is all that a project learns of the peers if its Source is no administrator. It pulls nothing: an update
// has fetched its images before it is applied.
func (p *pass) inspector(peers *facts.Client, namespace string) survey.Inspect {
	return func(ctx context.Context, names []string) (*survey.Declared, error) {
		pod, err := (&rehearsal{pass: p}).pod(ctx, namespace, map[string]any{}) // for its ServiceAccount's logins
		if err != nil {
			return nil, err
		}
		answers, err := peers.Survey(ctx, "", facts.Question{Images: names, Logins: append(pod.Logins, p.cfg.Logins)})
		if errors.Is(err, facts.ErrForbidden) { // the dry run of a user who is no administrator
			return nil, nil
		} else if err != nil {
			return nil, fmt.Errorf("ask the peers about its image: %w", err)
		}
		declared, complete := declaredIn(answers)
		if declared == nil && !complete && p.mode == updating { // it would start without its volumes
			return nil, apierrors.NewServiceUnavailable("no peer that has its image answers: see `rookery status`")
		}
		return declared, nil
	}
}

// declaredIn takes the newest image that is public, or that the question's logins unlock; nil if there is none.
// complete tells that every peer has looked.
func declaredIn(answers []facts.Peer) (declared *survey.Declared, complete bool) {
	var newest facts.Image
	complete = true
	for _, peer := range answers {
		complete = complete && peer.Answered() && len(peer.Unknown) == 0
		for _, image := range peer.Images {
			if (!image.Private || image.Unlocked) && (declared == nil || image.Created.After(newest.Created)) {
				newest, declared = image, &survey.Declared{Volumes: image.Volumes, Ports: image.Ports}
			}
		}
	}
	return declared, complete
}
