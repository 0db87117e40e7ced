package published

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// NodePorts are those of a Service. On the peers they come before published ports.
func NodePorts(svc *corev1.Service) (all []Port) {
	for _, p := range svc.Spec.Ports {
		if p.NodePort != 0 {
			all = append(all, One(p.Protocol, p.NodePort))
		}
	}
	if svc.Spec.HealthCheckNodePort != 0 {
		all = append(all, One(corev1.ProtocolTCP, svc.Spec.HealthCheckNodePort))
	}
	return all
}

// HostPorts are those of a pod that has not ended. On its peer they come before published ports.
func HostPorts(pod *corev1.Pod) (all []Port) {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return nil
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, p := range c.Ports {
			if p.HostPort != 0 {
				port := One(p.Protocol, p.HostPort)
				port.Addr, _ = netip.ParseAddr(p.HostIP) // none: all addresses
				all = append(all, port)
			}
		}
	}
	return all
}
