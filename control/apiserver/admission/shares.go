package admission

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// podSharesName refuses a pod with an SMB volume of its own that no node would mount. It also holds such a volume to
// the rule that the Pod Security Standards have for nfs: they let any CSI volume pass.
const podSharesName = "PodShares"

type podShares struct {
	*admission.Handler
	client kubernetes.Interface
}

// Validate implements admission.ValidationInterface.
func (p podShares) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	pod, is := a.GetObject().(*core.Pod)
	if !is {
		return nil
	}
	for _, v := range pod.Spec.Volumes {
		if v.CSI == nil || v.CSI.Driver != nas.SMB {
			continue
		}
		namespace, err := p.client.CoreV1().Namespaces().Get(ctx, a.GetNamespace(), metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the Pod Security level of namespace %s: %w", a.GetNamespace(), err)
		}
		_, err = nas.OfPod(namespace.Name, &corev1.CSIVolumeSource{VolumeAttributes: v.CSI.VolumeAttributes})
		if err == nil && namespace.Labels[podoptions.EnforceLabel] == "restricted" {
			err = errors.New(`PodSecurity "restricted" allows a share only through a claim`)
		}
		if err != nil {
			return admission.NewForbidden(a, fmt.Errorf("volume %q: %w", v.Name, err))
		}
	}
	return nil
}
