package node

import (
	"net/netip"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// routeResolver routes Docker's address of the cluster DNS in an attached pod that asks for Docker's resolver, and returns
// that address. For other pods it returns none.
func (p podContext) routeResolver(pid int) (netip.Addr, error) {
	if p.options.DNS == nil || p.pod.Spec.HostNetwork || p.a.cfg.RouteResolver == nil {
		return netip.Addr{}, p.optionsErr
	}
	return p.a.cfg.RouteResolver(string(p.pod.UID), pid)
}

// gateways are the machine's own addresses in the pod network: the first of each of its ranges.
func (c Config) gateways() (all []netip.Addr) {
	for _, prefix := range c.PodCIDRs {
		all = append(all, prefix.Masked().Addr().Next())
	}
	return all
}

// addressAwaited tells whether a status is the first with the addresses of a pod that is on a network. Until the other
// peers have them, their NetworkPolicies keep the pod out, and its names lead nowhere.
func addressAwaited(pod *v1.Pod, old, now v1.PodStatus) bool {
	return len(old.PodIPs) == 0 && len(now.PodIPs) > 0 && len(podoptions.Networks(pod.Labels)) > 0
}
