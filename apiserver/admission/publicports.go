package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/internal/leaf/private"
	"github.com/rundigitalplatform/rookery/published"
)

// Admit implements admission.MutationInterface. It sets the default of [published.PublicAnnotation]: the site's only
// peer, as with Docker on one machine, or else no peer. A Service that has always lacked the annotation stays as it is,
// because clients may depend on it.
func (p *holders) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetSubresource() != "" || !lacksPublicPeers(a.GetObject()) || lacksPublicPeers(a.GetOldObject()) {
		return nil
	}
	nodes, err := p.cfg.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list Nodes to see which have public addresses: %w", err)
	}
	svc := a.GetObject().(*core.Service)
	if len(nodes.Items) == 1 {
		metav1.SetMetaDataAnnotation(&svc.ObjectMeta, published.PublicAnnotation, nodes.Items[0].Name)
		return nil
	}
	metav1.SetMetaDataAnnotation(&svc.ObjectMeta, published.PublicAnnotation, "")
	if svc.Spec.Type == core.ServiceTypeLoadBalancer && ptr.Deref(svc.Spec.LoadBalancerClass, "") != published.Class {
		return nil // its clients use the load balancer's address, and need no warning about node ports
	}
	var closed []string
	for _, node := range nodes.Items {
		if slices.ContainsFunc(node.Status.Addresses, isPublic) {
			closed = append(closed, node.Name)
		}
	}
	if only := parseAddrs(svc.Annotations[published.AddressAnnotation]); len(closed) > 0 &&
		(len(only) == 0 || only[0].IsUnspecified()) {
		warning.AddWarning(ctx, "", fmt.Sprintf("the ports stay closed at the public addresses of %[1]s. To open them "+
			"to the Internet, set the annotation %[2]s: %[1]q (in a Compose file: x-rookery: {public: [%[1]s]})",
			strings.Join(closed, ","), published.PublicAnnotation))
	}
	return nil
}

// lacksPublicPeers reports whether obj is a Service that can have ports on the peers, and has no
// [published.PublicAnnotation].
func lacksPublicPeers(obj any) bool {
	svc, ok := obj.(*core.Service)
	return ok && svc != nil && (svc.Spec.Type == core.ServiceTypeLoadBalancer || svc.Spec.Type == core.ServiceTypeNodePort) &&
		!metav1.HasAnnotation(svc.ObjectMeta, published.PublicAnnotation)
}

func isPublic(address corev1.NodeAddress) bool {
	return slices.ContainsFunc(parseAddrs(address.Address), private.IsPublic)
}
