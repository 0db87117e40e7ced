package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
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
		declared, complete := declaredIn(names, answers)
		if declared == nil && !complete && p.mode == updating { // it would start without its volumes
			return nil, apierrors.NewServiceUnavailable("no peer that has its image answers: see `rookery status`")
		}
		return declared, nil
	}
}

// declaredIn takes the newest image that is public, or that the question's logins unlock; nil if there is none.
// It deletes the others from the answers. complete tells that every peer has looked.
func declaredIn(names []string, answers []facts.Peer) (declared *survey.Declared, complete bool) {
	complete = true
	for _, peer := range answers {
		complete = complete && peer.Answered() && len(peer.Unknown) == 0
		maps.DeleteFunc(peer.Images, func(_ string, image facts.Image) bool { return image.Private && !image.Unlocked })
	}
	chosen, image, found := images.Newest(names, answers)
	if !found {
		return nil, complete
	}
	declared = &survey.Declared{Volumes: image.Volumes, Ports: image.Ports, Created: image.Created}
	if !image.Loaded {
		declared.Reference, declared.Architectures = chosen.Reference, chosen.Architectures
	}
	return declared, complete
}
