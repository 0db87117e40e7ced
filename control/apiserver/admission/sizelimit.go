package admission

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/helper"
)

const (
	// sizeLimitName refuses a claim without a size limit in a namespace whose storage is bounded: quotas count only its
	// nominal request. A claim that was without one before the bound stays so, as a large one would.
	sizeLimitName = "SizeLimit"
	// sizeLimitKey is volume.SizeLimitAnnotation.
	sizeLimitKey = "rookery.io/size-limit"
)

// sizeLimit asks the API instead of informers: few claims are written.
type sizeLimit struct {
	*admission.Handler
	client kubernetes.Interface
}

// Validate implements admission.ValidationInterface.
func (p sizeLimit) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	claim, _ := a.GetObject().(*core.PersistentVolumeClaim)
	old, _ := a.GetOldObject().(*core.PersistentVolumeClaim)
	if !unlimited(claim) || unlimited(old) {
		return nil
	}
	bound, err := p.boundOf(ctx, a.GetNamespace(), helper.GetPersistentVolumeClaimClass(claim))
	if err != nil || bound == "" {
		return err
	}
	return admission.NewForbidden(a, fmt.Errorf("%s limits the storage of this namespace, so the claim needs a size: "+
		"remove its annotation %s. In a Compose file, give the volume or the mount x-rookery: {size: 10Gi}",
		bound, sizeLimitKey))
}

func unlimited(claim *core.PersistentVolumeClaim) bool {
	return claim != nil && claim.Annotations[sizeLimitKey] == "none"
}

// boundOf names an object that bounds the size of a namespace's claims of a class; "": none does.
func (p sizeLimit) boundOf(ctx context.Context, namespace, class string) (string, error) {
	quotas, err := p.client.CoreV1().ResourceQuotas(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list resource quotas: %w", err)
	}
	ofClass := corev1.ResourceName(class) + ofStorageClass + corev1.ResourceRequestsStorage
	for _, quota := range quotas.Items {
		for name := range quota.Spec.Hard {
			if name == corev1.ResourceRequestsStorage || name == ofClass {
				return "ResourceQuota " + quota.Name, nil
			}
		}
	}
	ranges, err := p.client.CoreV1().LimitRanges(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list limit ranges: %w", err)
	}
	for _, limits := range ranges.Items {
		for _, limit := range limits.Spec.Limits {
			if _, has := limit.Max[corev1.ResourceStorage]; has && limit.Type == corev1.LimitTypePersistentVolumeClaim {
				return "LimitRange " + limits.Name, nil
			}
		}
	}
	return "", nil
}
