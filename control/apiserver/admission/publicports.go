package admission

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/private"
)

// Admit implements admission.MutationInterface. It sets the default of [published.PublicAnnotation]: the site's only
// peer, as with Docker on one machine, or else no peer. An object that has always lacked the annotation stays as it is,
// because clients may depend on it.
func (p *holders) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	meta := withoutPublicPeers(a.GetObject())
	if a.GetSubresource() != "" || meta == nil || withoutPublicPeers(a.GetOldObject()) != nil {
		return nil
	}
	nodes, err := p.cfg.Client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list Nodes to see which have public addresses: %w", err)
	}
	if len(nodes.Items) == 1 {
		metav1.SetMetaDataAnnotation(meta, published.PublicAnnotation, nodes.Items[0].Name)
		return nil
	}
	metav1.SetMetaDataAnnotation(meta, published.PublicAnnotation, "")
	var closed []string
	for _, node := range nodes.Items {
		if slices.ContainsFunc(node.Status.Addresses, isPublic) {
			closed = append(closed, node.Name)
		}
	}
	if len(closed) > 0 && !hasChosenAddress(a.GetObject()) {
		warning.AddWarning(ctx, "", fmt.Sprintf("the ports stay closed at the public addresses of %[1]s. To open them to the "+
			"Internet, give the Service or pod the annotation %[2]s: %[1]q (in a Compose file: x-rookery: {public: [%[1]s]})",
			strings.Join(closed, ","), published.PublicAnnotation))
	}
	return nil
}

// withoutPublicPeers returns the metadata of a Service, a pod or a pod template that can have ports on the peers and has
// no [published.PublicAnnotation]. It returns nil for any other object. A pod or workload that a controller has made
// must stay as its template has it.
func withoutPublicPeers(obj runtime.Object) (meta *metav1.ObjectMeta) {
	template, _ := podTemplateIn(obj)
	switch o := obj.(type) {
	case *core.Service:
		if o.Spec.Type == core.ServiceTypeLoadBalancer || o.Spec.Type == core.ServiceTypeNodePort {
			meta = &o.ObjectMeta
		}
	case *core.Pod:
		if hasHostPorts(&o.Spec) && !isControlled(o) {
			meta = &o.ObjectMeta
		}
	default:
		if template != nil && hasHostPorts(&template.Spec) && !isControlled(o) {
			meta = &template.ObjectMeta
		}
	}
	if meta == nil || metav1.HasAnnotation(*meta, published.PublicAnnotation) {
		return nil
	}
	return meta
}

// hasHostPorts reports whether a pod has a port that is forwarded from all addresses of its machine.
func hasHostPorts(spec *core.PodSpec) bool {
	everywhere := func(p core.ContainerPort) bool { return p.HostPort != 0 && !isSpecific(p.HostIP) }
	return !spec.HostNetwork && slices.ContainsFunc(slices.Concat(spec.InitContainers, spec.Containers), func(c core.Container) bool {
		return slices.ContainsFunc(c.Ports, everywhere)
	})
}

// hasChosenAddress reports whether obj is a Service whose clients use one address, and so miss no other.
func hasChosenAddress(obj runtime.Object) bool {
	svc, is := obj.(*core.Service)
	return is && (isSpecific(svc.Annotations[published.AddressAnnotation]) ||
		svc.Spec.Type == core.ServiceTypeLoadBalancer && ptr.Deref(svc.Spec.LoadBalancerClass, "") != published.Class)
}

func isSpecific(address string) bool {
	return slices.ContainsFunc(parseAddrs(address), func(a netip.Addr) bool { return !a.IsUnspecified() })
}

func isPublic(address corev1.NodeAddress) bool {
	return slices.ContainsFunc(parseAddrs(address.Address), private.IsPublic)
}
