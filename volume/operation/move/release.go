package move

import (
	"context"
	"fmt"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

func (s *steps) release(ctx context.Context, run *executor.Run, failure error) error {
	if failure != nil {
		return s.callOff(ctx, run, failure)
	} else if run.User() == "" {
		return nil
	}
	g, err := claims.GroupOf(ctx, s.API, s.Namespace, s.Claim)
	for i := 0; err == nil && i < len(g.Volumes); i++ {
		err = s.recordChoice(ctx, run, g.Volumes[i])
	}
	if err != nil {
		return fmt.Errorf("the move is done, but a live folder's volume may return to its peer; run this again: %w", err)
	}
	return nil
}

// recordChoice tells rebalancing whether a person wants a volume on the peer of its live folder.
func (s *steps) recordChoice(ctx context.Context, run *executor.Run, v claims.Claimed) error {
	namespace, name := claimref.Split(v.Claim, s.Namespace)
	claim, err := s.API.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	peer := folder.StatusOf(claim).Peer
	away := peer != "" && peer != s.To
	_, err = claims.Annotate(ctx, s.API, v.PV.Name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		switch was := pv.Annotations[folder.MovedFromAnnotation]; {
		case away && was != peer:
			return claims.Annotations{folder.MovedFromAnnotation: &peer}, nil
		case !away && was != "":
			return claims.Annotations{folder.MovedFromAnnotation: nil}, nil
		}
		return nil, nil
	})
	if err == nil && away {
		run.Say("The project does not return to its folders on %s until you move it there.", peer)
	}
	return err
}
