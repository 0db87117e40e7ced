package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/alias"
)

// checkVolumeNames refuses a new volume whose `name` another project's volume has. Docker would share that volume, and
// this project would get an empty one.
func (u *upgrade) checkVolumeNames(ctx context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(u.model.Volumes)) {
		name, path := u.model.Volumes[key].Name, "volumes."+key+".name"
		if name == u.model.Name+"_"+key || !u.createsVolume(name) {
			continue
		}
		all, err := u.api.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{LabelSelector: alias.KindLabel})
		if apierrors.IsForbidden(err) { // the volumes of other projects are not this user's data
			u.note(path, "volumes belong to their project: another project that names %s has its own", name)
			continue
		} else if err != nil {
			return fmt.Errorf("list the volumes of other projects: %w", err)
		}
		if i := slices.IndexFunc(all.Items, func(c v1.PersistentVolumeClaim) bool {
			return isVolumeNamed(&c, name) && c.Namespace != u.Namespace && c.DeletionTimestamp == nil
		}); i >= 0 {
			u.plan.Findings = append(u.plan.Findings, refusal(path, "project %s has the volume %s, and projects cannot "+
				"share a named volume. To use its data, put the services into that project, or mount one folder in both. "+
				"For an empty volume, choose another name", all.Items[i].Namespace, name))
		}
	}
	return nil
}

// createsVolume reports whether the plan has a new claim for the named volume.
func (u *upgrade) createsVolume(name string) bool {
	return slices.ContainsFunc(u.plan.Objects, func(object runtime.Object) bool {
		claim, is := object.(*v1.PersistentVolumeClaim)
		return is && isVolumeNamed(claim, name) && u.survey.Site.Claims[claim.Name] == nil
	})
}

func isVolumeNamed(claim *v1.PersistentVolumeClaim, name string) bool {
	return claim.Labels[alias.KindLabel] == alias.Named && claim.Annotations[alias.SourceAnnotation] == name
}
