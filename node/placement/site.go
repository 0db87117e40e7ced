package placement

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	schedulerutil "k8s.io/kubernetes/pkg/scheduler/util"

	"github.com/rundigitalplatform/rookery/api/deviceclaims"
)

// Site is nodes with their pods, in which moves can be tried. It changes none of the objects that it is given.
// It is not for concurrent use.
type Site struct {
	nodes map[string]*corev1.Node
	pods  map[string][]*corev1.Pod // by node
	// affine are those of them with an affinity to other pods, or against them. Most nodes have no entry.
	affine map[string][]*corev1.Pod
	// requests caches what pods ask for; the sites of [Site.Without] share it.
	requests map[*corev1.Pod]corev1.ResourceList
	devices  Devices // may be nil
}

// NewSite has the pods that are bound to these nodes, without those that have ended or are being deleted.
func NewSite(nodes []*corev1.Node, pods []*corev1.Pod) *Site {
	s := &Site{
		nodes: map[string]*corev1.Node{}, pods: map[string][]*corev1.Pod{}, affine: map[string][]*corev1.Pod{},
		requests: map[*corev1.Pod]corev1.ResourceList{},
	}
	for _, node := range nodes {
		s.nodes[node.Name] = node
	}
	for _, pod := range pods {
		if s.nodes[pod.Spec.NodeName] != nil && pod.DeletionTimestamp == nil && !podutil.IsPodTerminal(pod) {
			s.put(pod, pod.Spec.NodeName)
		}
	}
	return s
}

// put appends to no slice that another site has.
func (s *Site) put(pod *corev1.Pod, node string) {
	s.pods[node] = append(slices.Clip(s.pods[node]), pod)
	if isAffine(pod) {
		s.affine[node] = append(slices.Clip(s.affine[node]), pod)
	}
}

// Nodes are the names of all nodes, sorted.
func (s *Site) Nodes() []string { return slices.Sorted(maps.Keys(s.nodes)) }

// Pods are those on a node. The caller must not change the slice.
func (s *Site) Pods(node string) []*corev1.Pod { return s.pods[node] }

// Without returns a copy of the site as it is after that machine has died: its node is unreachable, and its pods are gone.
func (s *Site) Without(node string) *Site {
	rest := &Site{nodes: maps.Clone(s.nodes), pods: maps.Clone(s.pods), affine: maps.Clone(s.affine), requests: s.requests, devices: s.devices}
	delete(rest.pods, node)
	delete(rest.affine, node)
	if was := s.nodes[node]; was != nil {
		lost := *was
		lost.Spec.Taints = append(slices.Clone(was.Spec.Taints), corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule})
		rest.nodes[node] = &lost
	}
	return rest
}

// Move puts the pod on a node, and takes it from the one where it was. It does not check that it fits.
func (s *Site) Move(pod *corev1.Pod, to string) {
	if after, err := s.allocate(pod, s.nodes[to]); err == nil { // else it does not fit, and takes no device
		s.devices = after
	}
	for _, byNode := range []map[string][]*corev1.Pod{s.pods, s.affine} {
		for node, pods := range byNode {
			if i := slices.IndexFunc(pods, func(other *corev1.Pod) bool { return same(pod, other) }); i >= 0 {
				byNode[node] = slices.Concat(pods[:i], pods[i+1:])
			}
		}
	}
	s.put(pod, to)
}

// Fits says why the pod could not be put on the node now; nil if it could. The error reads as that of [Suits].
// If the pod is in the site, it is in nobody's way: ask with a copy of another name to have it run beside its successor.
func (s *Site) Fits(pod *corev1.Pod, name string) error {
	node := s.nodes[name]
	if node == nil {
		return errors.New("has no Node")
	}
	if err := Suits(pod, node); err != nil {
		return err
	}
	rules := []func(*corev1.Pod, *corev1.Node) error{s.room, s.ports, s.lanAddresses, s.affinity, s.antiAffinity, s.spread}
	for _, rule := range rules {
		if err := rule(pod, node); err != nil {
			return err
		}
	}
	_, err := s.allocate(pod, node)
	return err
}

func same(a, b *corev1.Pod) bool { return a.Namespace == b.Namespace && a.Name == b.Name }

// others are the pods on a node but this one.
func (s *Site) others(pod *corev1.Pod, node string) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(s.pods[node]), func(other *corev1.Pod) bool { return same(pod, other) })
}

func (s *Site) requestsOf(pod *corev1.Pod) corev1.ResourceList {
	if s.requests[pod] == nil {
		s.requests[pod] = resource.PodRequests(pod, resource.PodResourcesOptions{UseStatusResources: true})
	}
	return s.requests[pod]
}

func (s *Site) room(pod *corev1.Pod, node *corev1.Node) error {
	others := s.others(pod, node.Name)
	if int64(len(others)) >= node.Status.Allocatable.Pods().Value() {
		return errors.New("has reached its pod limit")
	}
	wanted := s.requestsOf(pod)
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		want, free := wanted[name], node.Status.Allocatable[name].DeepCopy()
		for _, other := range others {
			free.Sub(s.requestsOf(other)[name])
		}
		if !want.IsZero() && free.Cmp(want) < 0 && !deviceclaims.Backs(pod, name) {
			return fmt.Errorf("has too little %s", name)
		}
	}
	return nil
}

func (s *Site) ports(pod *corev1.Pod, node *corev1.Node) error {
	every := func(ip string) bool { return ip == "" || ip == "0.0.0.0" }
	for _, want := range schedulerutil.GetHostPorts(pod) {
		for _, other := range s.others(pod, node.Name) {
			for _, taken := range schedulerutil.GetHostPorts(other) {
				if taken.HostPort == want.HostPort && taken.Protocol == want.Protocol &&
					(taken.HostIP == want.HostIP || every(taken.HostIP) || every(want.HostIP)) {
					return fmt.Errorf("has a pod on host port %d", want.HostPort)
				}
			}
		}
	}
	return nil
}
