package netcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/network"
)

// target is one thing that can be reached from everywhere in the cluster.
type target struct {
	what, to string
	reach    probe
}

// probe tries to reach a target from where dial begins.
type probe func(ctx context.Context, dial network.Dial) error

// peerTargets are the other peers' own addresses on the pod network.
func (c *Checker) peerTargets(records []cluster.Peer) (targets []target) {
	settings := c.cfg.Settings
	for _, r := range records {
		if r.Name == c.cfg.Self || r.Witness {
			continue
		}
		for _, share := range settings.PeerCIDRs(r.PodCIDR) {
			own := netip.AddrPortFrom(share.Masked().Addr().Next(), r.Port)
			targets = append(targets, target{"pod network", ofFamily(settings, r.Name, own.Addr()), answers(own)})
		}
	}
	return targets
}

// podTargets are one pod on each peer. The probes are of peers that have pods, none of which can
// be tried.
func (c *Checker) podTargets() (targets []target, untried []adminapi.Probe) {
	pods, err1 := c.cfg.Informers.Core().V1().Pods().Lister().List(labels.Everything())
	policies, err2 := c.cfg.Informers.Networking().V1().NetworkPolicies().Lister().List(labels.Everything())
	if err := errors.Join(err1, err2); err != nil {
		c.cfg.Log.Error("pods and network policies are not readable", "err", err)
	}
	for node, pod := range onePodEach(pods, policies, c.cfg.Alive) {
		if pod == nil {
			untried = append(untried, adminapi.Probe{
				From: c.cfg.Self, To: "a pod on " + node, What: "pod", Untried: "network policies isolate all pods there",
			})
			continue
		}
		for _, at := range pod.Status.PodIPs {
			ip, err := netip.ParseAddr(at.IP)
			if err != nil {
				continue // of no pod network, so not ours to try
			}
			to := ofFamily(c.cfg.Settings, fmt.Sprintf("%s/%s on %s", pod.Namespace, pod.Name, node), ip)
			targets = append(targets, target{"pod", to, answers(netip.AddrPortFrom(ip, discard))})
		}
	}
	slices.SortFunc(targets, func(a, b target) int { return cmp.Compare(a.to, b.to) })
	slices.SortFunc(untried, func(a, b adminapi.Probe) int { return cmp.Compare(a.To, b.To) })
	return targets, untried
}

// serviceTargets are the API's Service, by its addresses and by its name.
func (c *Checker) serviceTargets() (targets []target) {
	settings := c.cfg.Settings
	if svc, err := c.cfg.Informers.Core().V1().Services().Lister().Services("default").Get("kubernetes"); err == nil {
		for _, text := range svc.Spec.ClusterIPs {
			if ip, err := netip.ParseAddr(text); err == nil {
				at := netip.AddrPortFrom(ip, uint16(svc.Spec.Ports[0].Port))
				targets = append(targets, target{"Service", ofFamily(settings, "default/kubernetes", ip), accepts(at)})
			}
		}
	}
	name := "kubernetes.default.svc." + settings.Domain
	for _, r := range settings.Ranges() {
		targets = append(targets, target{"DNS", ofFamily(settings, name, r.DNS), resolves(r.DNS, name)})
	}
	return targets
}

// ofFamily says of what IP family a target is, where the cluster has two.
func ofFamily(settings identity.Settings, to string, ip netip.Addr) string {
	switch {
	case len(settings.Ranges()) == 1:
		return to
	case ip.Is4():
		return to + " (IPv4)"
	}
	return to + " (IPv6)"
}

// onePodEach is a Ready pod of each peer that lives, with an address of its own; nil where policies
// isolate all of them: a refusal would be the policies', and be counted and logged as one.
func onePodEach(pods []*corev1.Pod, policies []*networkingv1.NetworkPolicy,
	alive func(node string) bool) map[string]*corev1.Pod {
	out := map[string]*corev1.Pod{}
	for _, pod := range pods {
		node := pod.Spec.NodeName
		if !podoptions.HasOwnAddress(pod) || !podutil.IsPodReady(pod) || !alive(node) {
			continue
		}
		have := out[node]
		switch {
		case isolated(pod, policies):
			out[node] = have // at least known to have one
		case have == nil || pod.UID < have.UID:
			out[node] = pod
		}
	}
	return out
}

// isolated tells whether a policy says who may connect to the pod.
func isolated(pod *corev1.Pod, policies []*networkingv1.NetworkPolicy) bool {
	return slices.ContainsFunc(policies, func(p *networkingv1.NetworkPolicy) bool {
		if p.Namespace != pod.Namespace ||
			len(p.Spec.PolicyTypes) > 0 && !slices.Contains(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) {
			return false
		}
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		return err == nil && selector.Matches(labels.Set(pod.Labels))
	})
}

// answers is content with a refusal: somebody is there.
func answers(at netip.AddrPort) probe {
	return func(ctx context.Context, dial network.Dial) error {
		if err := accepts(at)(ctx, dial); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		return nil
	}
}

func accepts(at netip.AddrPort) probe {
	return func(ctx context.Context, dial network.Dial) error {
		conn, err := dial(ctx, "tcp", at.String())
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

func resolves(server netip.Addr, name string) probe {
	return func(ctx context.Context, dial network.Dial) error {
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dial(ctx, network, netip.AddrPortFrom(server, 53).String())
		}}
		_, err := resolver.LookupNetIP(ctx, "ip", name+".")
		return err
	}
}
