package published

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// SourceRanges returns the client networks that a load balancer admits, as the Service spells them. Without any, it
// admits every client. An empty annotation gives one entry that is no network, and so admits nobody.
func SourceRanges(svc *corev1.Service) []string {
	text, annotated := svc.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey]
	if annotated && len(svc.Spec.LoadBalancerSourceRanges) == 0 {
		return strings.Split(text, ",")
	}
	return svc.Spec.LoadBalancerSourceRanges
}
