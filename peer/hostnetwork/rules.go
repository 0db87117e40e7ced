package hostnetwork

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/network/services"
)

// Rules is [services.Publishing.Hosts].
func (k *Keeper) Rules() services.Hosts {
	nodes, _ := k.cfg.Informers.Nodes().Lister().List(labels.Everything()) // a cache has no errors
	hosts := services.Hosts{Gateways: k.gateways()}
	for _, s := range k.servers(nodes) {
		for _, port := range s.ports {
			hosts.Listeners = append(hosts.Listeners, services.Listener{Port: port, Peer: ownAddresses(s.node)})
		}
	}
	if len(hosts.Gateways)+len(hosts.Listeners) == 0 {
		return hosts
	}
	wall := k.firewall.state()
	hosts.Bridge, hosts.Subnets, hosts.Shut, hosts.Open = k.bridge(nodes), k.subnets(), wall.shut, wall.open
	if self, err := k.cfg.Informers.Nodes().Lister().Get(k.cfg.Self); err == nil {
		hosts.Machine = machineAddresses(self)
	}
	return hosts
}

// server is a pod on the host's network, with the ports that its peer has reported.
type server struct {
	pod   *corev1.Pod
	node  *corev1.Node
	ports []published.Port
}

// servers are those of living peers, in the order in which they get a port: the oldest first, those that end last. A peer
// that returns has an outdated report, so only pods count that are still there.
func (k *Keeper) servers(nodes []*corev1.Node) (all []server) {
	for _, node := range nodes {
		if node.Annotations[Annotation] == "" || node.Name != k.cfg.Self && !k.cfg.Alive(node.Name) {
			continue
		}
		for key, ports := range reportOf(node) {
			namespace, name, _ := cache.SplitMetaNamespaceKey(key) // no pod has a malformed one
			pod, err := k.cfg.Informers.Pods().Lister().Pods(namespace).Get(name)
			if err == nil && serves(pod) && pod.Spec.NodeName == node.Name {
				all = append(all, server{pod, node, ports})
			}
		}
	}
	ending := func(s server) int {
		if s.pod.DeletionTimestamp != nil {
			return 1
		}
		return 0
	}
	slices.SortFunc(all, func(a, b server) int {
		return cmp.Or(ending(a)-ending(b), a.pod.CreationTimestamp.Compare(b.pod.CreationTimestamp.Time),
			cmp.Compare(keyOf(a.pod), keyOf(b.pod)))
	})
	return all
}

// serves tells a pod whose ports are reported. Pod Security has allowed it the host's network.
func serves(pod *corev1.Pod) bool {
	ended := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	return composed(pod) && pod.Spec.HostNetwork && !ended
}

func keyOf(pod *corev1.Pod) string { return pod.Namespace + "/" + pod.Name }

// gateways groups this peer's pods by the machine of their project. One that is no peer any more counts as this one.
func (k *Keeper) gateways() (all []services.Gateway) {
	pods := k.pods()
	if len(pods) == 0 {
		return nil
	}
	attached, byPeer := k.cfg.Attached(), map[string][]netip.Addr{}
	for _, pod := range pods {
		peer := ""
		if namespace, err := k.cfg.Informers.Namespaces().Lister().Get(pod.Namespace); err == nil {
			peer = namespace.Annotations[compose.GatewayAnnotation]
		}
		if addrs := attached[string(pod.UID)]; len(addrs) > 0 {
			byPeer[peer] = append(byPeer[peer], addrs...)
		}
	}
	for _, peer := range slices.Sorted(maps.Keys(byPeer)) {
		g := services.Gateway{Pods: slices.SortedFunc(slices.Values(byPeer[peer]), netip.Addr.Compare)}
		if node, err := k.cfg.Informers.Nodes().Lister().Get(peer); err == nil {
			g.Peer, g.Ingress = ownAddresses(node), k.sharedIngress(node)
		}
		all = append(all, g)
	}
	return all
}

// sharedIngress are the ports at which both that peer and this one serve Ingresses.
func (k *Keeper) sharedIngress(node *corev1.Node) []uint16 {
	self, err := k.cfg.Informers.Nodes().Lister().Get(k.cfg.Self)
	if err != nil {
		return nil
	}
	own := ingressPorts(self)
	return slices.DeleteFunc(ingressPorts(node), func(port uint16) bool { return !slices.Contains(own, port) })
}

func ingressPorts(node *corev1.Node) (all []uint16) {
	for text := range strings.SplitSeq(node.Annotations[ingress.PortsAnnotation], ",") {
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			all = append(all, uint16(port))
		}
	}
	return all
}

// maxFixed addresses of a namespace count, the lowest. Each is a rule that every pod's connections pass, and whoever may
// write a Service could list thousands.
const maxFixed = 256

// subnets are those of the projects that have pods here. The cluster's own addresses stay what they are.
func (k *Keeper) subnets() (all []services.Subnet) {
	attached, byNamespace := k.cfg.Attached(), map[string][]netip.Addr{}
	for _, pod := range k.pods() {
		byNamespace[pod.Namespace] = append(byNamespace[pod.Namespace], attached[string(pod.UID)]...)
	}
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		s := services.Subnet{Namespace: namespace, Pods: byNamespace[namespace]}
		own, _ := k.cfg.Informers.Services().Lister().Services(namespace).List(labels.Everything()) // a cache has no errors
		for _, svc := range own {
			for text := range strings.SplitSeq(svc.Annotations[podoptions.FixedAddressesAnnotation], ",") {
				if addr, err := netip.ParseAddr(text); err == nil && k.isSpare(addr) {
					s.Fixed = append(s.Fixed, services.Fixed{Addr: addr, Service: svc.Name})
				}
			}
		}
		slices.SortFunc(s.Pods, netip.Addr.Compare)
		slices.SortFunc(s.Fixed, func(a, b services.Fixed) int {
			return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Service, b.Service))
		})
		s.Fixed = slices.CompactFunc(s.Fixed, func(a, b services.Fixed) bool { return a.Addr == b.Addr })
		s.Fixed = s.Fixed[:min(len(s.Fixed), maxFixed)]
		if len(s.Fixed) > 0 && len(s.Pods) > 0 {
			all = append(all, s)
		}
	}
	return all
}

func (k *Keeper) isSpare(addr netip.Addr) bool {
	return addr.Is4() && addr.IsGlobalUnicast() &&
		!slices.ContainsFunc(k.cfg.Networks, func(n netip.Prefix) bool { return n.Contains(addr) })
}

// bridge is Docker's address of the host, unless the cluster or its LAN is in that network, and has another use for it.
func (k *Keeper) bridge(nodes []*corev1.Node) netip.Addr {
	addr := netip.MustParseAddr(compose.DockerBridge)
	network := netip.PrefixFrom(addr, 16)
	onIt := func(node *corev1.Node) bool { return slices.ContainsFunc(machineAddresses(node), network.Contains) }
	if slices.ContainsFunc(k.cfg.Networks, network.Overlaps) || slices.ContainsFunc(nodes, onIt) {
		return netip.Addr{}
	}
	return addr
}

// ownAddresses are a peer's on the pod network: the first of each of its ranges.
func ownAddresses(node *corev1.Node) (all []netip.Addr) {
	for _, text := range node.Spec.PodCIDRs {
		if pods, err := netip.ParsePrefix(text); err == nil {
			all = append(all, pods.Masked().Addr().Next())
		}
	}
	return all
}

func machineAddresses(node *corev1.Node) (all []netip.Addr) {
	for _, a := range node.Status.Addresses {
		if addr, err := netip.ParseAddr(a.Address); err == nil && a.Type == corev1.NodeInternalIP && !addr.IsLoopback() {
			all = append(all, addr)
		}
	}
	return all
}
