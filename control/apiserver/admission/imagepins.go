package admission

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/core"
)

// imagePinsName gives a new pod the digests to which its workload's images were updated. It runs before users' policies
// and webhooks, so that these judge the image that will run.
const imagePinsName = "ImagePins"

// ImagePins returns what takes the place of a new pod's images, by their names. It may annotate the pod.
type ImagePins func(ctx context.Context, pod *metav1.ObjectMeta) (map[string]string, error)

type imagePins struct {
	*admission.Handler
	of ImagePins // may be nil
}

// Admit implements admission.MutationInterface.
func (p *imagePins) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	pod, ok := a.GetObject().(*core.Pod)
	if !ok || p.of == nil {
		return nil
	}
	images, err := p.of(ctx, &pod.ObjectMeta)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	for _, list := range [][]core.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			c := &list[i]
			if images[c.Image] == "" {
				continue
			}
			// A digest cannot move, and after an undo the registry may have deleted it.
			if c.Image = images[c.Image]; c.ImagePullPolicy == core.PullAlways {
				c.ImagePullPolicy = core.PullIfNotPresent
			}
		}
	}
	return nil
}
