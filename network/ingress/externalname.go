package ingress

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// backendOf finds an Ingress's backend. An ExternalName Service that names a Service of the cluster leads to that
// one's pods, by the rule of [surroundings.open]; authentik's outposts are reached so. The backend is never nil.
func (b *builder) backendOf(namespace string, ref networkingv1.IngressBackend, p protocol) (*backend, error) {
	if ref.Service == nil {
		return b.backend(namespace, ref, p)
	}
	alias := b.service(namespace, ref.Service.Name)
	if alias == nil || alias.Spec.Type != corev1.ServiceTypeExternalName {
		return b.backend(namespace, ref, p)
	}
	home, name, inCluster := serviceName(strings.TrimSuffix(alias.Spec.ExternalName, "."), namespace, b.around.domain)
	if !inCluster {
		return b.backend(namespace, ref, p)
	}
	b.table.used[home+"/"+name] = true
	if target := b.service(home, name); target != nil {
		if err := b.around.open(target, namespace); err != nil {
			return &backend{service: home + "/" + name}, err
		}
	}
	to := &networkingv1.IngressServiceBackend{Name: name, Port: ref.Service.Port}
	for _, port := range alias.Spec.Ports {
		if port.Name != "" && port.Name == to.Port.Name {
			to.Port = networkingv1.ServiceBackendPort{Number: port.Port}
		}
	}
	return b.backend(home, networkingv1.IngressBackend{Service: to}, p)
}
