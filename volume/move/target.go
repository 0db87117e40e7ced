package move

import (
	"context"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/volume"
)

// Retarget changes the peer that a PersistentVolume is to move to, by compare-and-set; "" is none. A new target is
// refused while the volume is [volume.Busy] with anything else, and another's target is never removed.
//
// The same write lists the target as a copy, so [volume.CatchingUp] holds from then on until it has the data.
func Retarget(ctx context.Context, api kubernetes.Interface, name, from, to string) error {
	if to == "" {
		_, err := claims.Withdraw(ctx, api, name, volume.TargetAnnotation, from)
		return err
	}
	_, err := claims.Annotate(ctx, api, name, func(pv *v1.PersistentVolume) (claims.Annotations, error) {
		if volume.Home(pv) == to {
			return nil, nil
		}
		changes := claims.Annotations{volume.TargetAnnotation: &to}
		if copies := volume.Copies(pv); !slices.Contains(copies, to) {
			changes[volume.CopiesAnnotation] = new(strings.Join(append(copies, to), ","))
		}
		if pv.Annotations[volume.TargetAnnotation] == to {
			return changes, volume.Restoring(pv)
		}
		return changes, volume.Busy(pv, from)
	})
	return err
}
