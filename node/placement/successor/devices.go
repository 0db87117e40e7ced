package successor

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	resourcehelpers "k8s.io/component-helpers/resource"
)

// ByClaim returns the extended resources of a pod that a DeviceClass stands for. The scheduler gives those through a
// ResourceClaim. For a pod without extended resources it makes no request. With an error it returns all of the
// pod's, since any may be.
func ByClaim(ctx context.Context, api kubernetes.Interface, pod *corev1.Pod) (found []corev1.ResourceName, _ error) {
	var extended []corev1.ResourceName
	for name := range resourcehelpers.PodRequests(pod, resourcehelpers.PodResourcesOptions{}) {
		if strings.Contains(string(name), "/") {
			extended = append(extended, name)
		}
	}
	if len(extended) == 0 {
		return nil, nil
	}
	classes, err := api.ResourceV1().DeviceClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return extended, fmt.Errorf("read the DeviceClasses: %w", err)
	}
	for _, class := range classes.Items {
		for _, name := range extended {
			explicit := class.Spec.ExtendedResourceName
			if explicit != nil && *explicit == string(name) || string(name) == resourcev1.ResourceDeviceClassPrefix+class.Name {
				found = append(found, name)
			}
		}
	}
	return found, nil
}
