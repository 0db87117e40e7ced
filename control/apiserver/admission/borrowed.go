package admission

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

// borrowedClaimsName refuses a pod that names another namespace's claim which is not lent to it. No node would mount
// that, but the pod would hold the volume on its machine.
const borrowedClaimsName = "BorrowedClaims"

type borrowedClaims struct {
	*admission.Handler
	client kubernetes.Interface
}

// Validate implements admission.ValidationInterface.
func (p borrowedClaims) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	pod, is := a.GetObject().(*core.Pod)
	if !is {
		return nil
	}
	for _, v := range pod.Spec.Volumes {
		if v.CSI == nil {
			continue
		}
		source := &corev1.CSIVolumeSource{Driver: v.CSI.Driver, VolumeAttributes: v.CSI.VolumeAttributes}
		key := claimref.Borrowed(&corev1.Volume{VolumeSource: corev1.VolumeSource{CSI: source}})
		if key == "" {
			continue
		}
		namespace, name := claimref.Split(key, "")
		claim, err := p.client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("read claim %s: %w", key, err)
		}
		to, err := p.client.CoreV1().Namespaces().Get(ctx, a.GetNamespace(), metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read namespace %s: %w", a.GetNamespace(), err)
		}
		if err := claimref.CheckLent(key, claim, to, mountsOf(pod, v.Name)...); err != nil {
			return admission.NewForbidden(a, err)
		}
	}
	return nil
}

func mountsOf(pod *core.Pod, volume string) (all []corev1.VolumeMount) {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, m := range c.VolumeMounts {
			if m.Name == volume {
				all = append(all, corev1.VolumeMount{
					MountPath: m.MountPath, SubPath: m.SubPath, SubPathExpr: m.SubPathExpr, ReadOnly: m.ReadOnly,
				})
			}
		}
	}
	return all
}
