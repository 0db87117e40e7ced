package hostnetwork

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/sitewire"
	"github.com/rundigitalplatform/rookery/network/services"
)

// Problems name this peer's services with a port that clients do not reach at some address.
func (k *Keeper) Problems() []adminwire.Problem {
	found := *k.reporter.found.Load()
	if len(found) == 0 {
		return nil
	}
	all := append(k.siteProblems(found), k.nodePortProblems(found)...)
	slices.SortFunc(all, func(a, b adminwire.Problem) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b adminwire.Problem) bool { return a.ID == b.ID })
}

// nodePortProblems are of the ports that a NodePort takes at the machine's address. Plex's 32400 is in their range.
func (k *Keeper) nodePortProblems(found report) (all []adminwire.Problem) {
	others, _ := k.cfg.Informers.Services().Lister().List(labels.Everything()) // a cache has no errors
	reported := found.reported()
	for _, pod := range k.pods() {
		for _, svc := range others {
			for _, port := range svc.Spec.Ports {
				taken, both := published.One(port.Protocol, port.NodePort).OverlapAny(reported[keyOf(pod)])
				if !both {
					continue
				}
				name := pod.Labels[compose.ServiceLabel]
				p := adminwire.OnPeer(k.cfg.Self, fmt.Sprintf("node-port/%s/%s/%d", pod.Namespace, name, port.NodePort), adminwire.Warning,
					fmt.Sprintf("service %s/%s listens at %s, but the machine's clients get the Service %s/%s, which has that NodePort",
						pod.Namespace, name, taken, svc.Namespace, svc.Name),
					fmt.Sprintf("give that Service another nodePort: `rookery -n %s edit service %s`", svc.Namespace, svc.Name))
				p.Object = adminwire.Object{Kind: "Deployment", Namespace: pod.Namespace, Name: name}
				all = append(all, p)
			}
		}
	}
	return all
}

// siteProblems are of the ports that do not answer at the site's address. Their clients have to use the machine's, and
// lose them with it. A site without an address has a note of its own.
func (k *Keeper) siteProblems(found report) (all []adminwire.Problem) {
	site := k.cfg.Site()
	if len(site.Own) == 0 {
		return nil
	}
	nodes, _ := k.cfg.Informers.Nodes().Lister().List(labels.Everything()) // a cache has no errors
	servers := k.servers(nodes)
	site.Ingress = nil
	for _, node := range nodes { // not this peer's alone: its proxy lacks the ports that the pod has
		site.Ingress = append(site.Ingress, ingressPorts(node)...)
	}
	for _, pod := range k.pods() {
		owner := metav1.GetControllerOfNoCopy(pod)
		if owner == nil || owner.Kind != "ReplicaSet" || pod.DeletionTimestamp != nil { // it would not be replaced anyway
			continue
		}
		if shut := k.firewall.state().shutOf(found.reported()[keyOf(pod)]); len(shut) > 0 {
			all = append(all, k.problem(pod, "the machine's firewall could not judge clients there, and does not open "+
				strings.Join(shut, ", ")+" to all of them",
				"if all may use them, open them in each active zone of firewalld: `firewall-cmd --permanent --add-port="+
					strings.Join(shut, " --add-port=")+" && firewall-cmd --reload`; "+
					"else give clients the machine's address, or replace network_mode: host by ports"))
		} else if why := unserved(found[keyOf(pod)], k.taken(site, servers, pod)); len(why) > 0 {
			all = append(all, k.problem(pod, strings.Join(why, "; "),
				"if clients need those ports, have the service listen on 0.0.0.0, at ports that nothing else has"))
		}
	}
	return all
}

func (k *Keeper) problem(pod *corev1.Pod, why, cure string) adminwire.Problem {
	name := pod.Labels[compose.ServiceLabel]
	p := adminwire.OnPeer(k.cfg.Self, "host-network/"+pod.Namespace+"/"+name, adminwire.Remark,
		fmt.Sprintf("service %s/%s has ports that do not answer at the site's address, so their clients would lose it "+
			"with this machine: %s", pod.Namespace, name, why), cure)
	p.Object, p.LostWith = adminwire.Object{Kind: "Deployment", Namespace: pod.Namespace, Name: name}, k.cfg.Self
	return p
}

// ListeningOn returns the services, as NAMESPACE/NAME, that the site's address leads to on that peer.
func (k *Keeper) ListeningOn(peer string) (names []string) {
	node, err := k.cfg.Informers.Nodes().Lister().Get(peer)
	if err != nil || len(k.cfg.Site().Own) == 0 {
		return nil
	}
	for _, s := range k.servers([]*corev1.Node{node}) {
		names = append(names, s.pod.Namespace+"/"+s.pod.Labels[compose.ServiceLabel])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Listeners are the TCP ports of all peers' services, in the order in which they get one at the site's address.
func (k *Keeper) Listeners() (all []sitewire.Server) {
	nodes, _ := k.cfg.Informers.Nodes().Lister().List(labels.Everything()) // a cache has no errors
	for _, s := range k.servers(nodes) {
		for _, port := range s.ports {
			if port.Protocol == corev1.ProtocolTCP && !port.Addr.Is6() && s.pod.DeletionTimestamp == nil {
				all = append(all, sitewire.Server{
					Namespace: s.pod.Namespace, Name: s.pod.Labels[compose.ServiceLabel], HostNetwork: true, Port: port.First, Peer: s.node.Name,
				})
			}
		}
	}
	return all
}

// holder has a port at the site's address.
type holder struct {
	port published.Port
	name string
}

// taken are the ports that others have before the pod. Replicas of its own service stand in for it.
func (k *Keeper) taken(site services.Site, servers []server, pod *corev1.Pod) (all []holder) {
	add := func(name string, protocol corev1.Protocol, numbers ...uint16) {
		for _, number := range numbers {
			all = append(all, holder{published.One(protocol, int32(number)), name})
		}
	}
	add("the site's DNS", corev1.ProtocolTCP, site.DNS...)
	add("the site's DNS", corev1.ProtocolUDP, site.DNS...)
	others, _ := k.cfg.Informers.Services().Lister().List(labels.Everything()) // a cache has no errors
	slices.SortFunc(others, published.Precedence)
	for _, svc := range others {
		ports, _ := published.Of(svc) // with an error it has none
		for _, port := range ports {
			if port.Everywhere() {
				all = append(all, holder{port, "a published port"})
			}
		}
	}
	add("the Ingress proxy", corev1.ProtocolTCP, site.Ingress...)
	for _, s := range servers {
		if s.pod.Namespace == pod.Namespace && s.pod.Labels[compose.ServiceLabel] == pod.Labels[compose.ServiceLabel] {
			break
		}
		for _, port := range s.ports {
			if port.Protocol == corev1.ProtocolTCP { // many share those of mDNS and SSDP, which are for multicast
				all = append(all, holder{port, "a service on " + s.node.Name})
			}
		}
	}
	return all
}

// unserved says why some of a pod's ports do not answer. Those that the kernel may have chosen have no bookmarks, and
// nor have the UDP sockets that discovery binds to each address.
func unserved(ports []published.Port, taken []holder) []string {
	why := map[string]bool{}
	reported := report{"": ports}.reported()[""]
	for _, port := range ports {
		anywhere := published.One(port.Protocol, int32(port.First))
		_, isReported := anywhere.OverlapAny(reported)
		i := slices.IndexFunc(taken, func(h holder) bool { _, both := h.port.Overlap(anywhere); return both })
		switch {
		case port.First >= firstEphemeral:
		case isReported && i >= 0:
			why[fmt.Sprintf("%s belongs to %s", anywhere, taken[i].name)] = true
		case !isReported && port.Everywhere():
			why[fmt.Sprintf("it has more than %d", maxPorts)] = true
		case !isReported && port.Protocol == corev1.ProtocolTCP:
			why[fmt.Sprintf("it listens only on %s", port)] = true
		}
	}
	return slices.Sorted(maps.Keys(why))
}
