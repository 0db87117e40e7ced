package deploy

import (
	"context"
	"fmt"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
)

// checkSynchronous refuses the claims that are to be synchronous and whose class is not replicated, and says which
// existing ones become synchronous. Who may not read a class learns of it from `rookery problems`.
func (u *upgrade) checkSynchronous(ctx context.Context) error {
	for _, object := range u.plan.Objects {
		claim, is := object.(*v1.PersistentVolumeClaim)
		if !is || !volume.AsksForSynchrony(claim) || claim.Spec.StorageClassName == nil {
			continue
		}
		class, err := u.api.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err) || apierrors.IsForbidden(err):
		case err != nil:
			return fmt.Errorf("read the class of claim %s: %w", claim.Name, err)
		case class.Provisioner != volume.Driver || volume.ClassKind(class) != volume.KindReplicated:
			u.plan.Findings = append(u.plan.Findings, refusal("volumes", "only a replicated volume can be synchronous, and %s "+
				"has the class %s: remove x-rookery.synchronous", alias.InProject(claim), class.Name))
			continue
		}
		if old := u.survey.Site.Claims[claim.Name]; old != nil && old.Spec.VolumeName != "" && !volume.AsksForSynchrony(old) {
			u.note("volumes", "unless %s is synchronous already, this restarts the containers that have a volume of its group", alias.InProject(claim))
		}
	}
	return nil
}
