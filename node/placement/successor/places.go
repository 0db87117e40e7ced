// Package successor says whether a pod could start, before the pod that it replaces is stopped for it. Updates,
// `compose up`, rebalancing and evictions ask it: docs/design/stops.md lists them.
//
// It reports only obstacles that are certain. What it cannot judge, such as a foreign scheduler, counts as possible.
package successor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/labels"
	coreinformers "k8s.io/client-go/informers/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/deviceclaims"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// maxNamed is how many nodes an error names.
const maxNamed = 5

// Site is the cluster as a successor would find it. Its objects are never changed.
type Site struct {
	Nodes []*corev1.Node
	// Pods are those of all namespaces, without those that stop for the successor.
	Pods []*corev1.Pod
	// Volumes have to include those of the successor's bound claims.
	Volumes []*corev1.PersistentVolume
	// ByClaim are the extended resources that no Node has to advertise: see [ByClaim]. A pod that runs with such a
	// resource says so itself.
	ByClaim []corev1.ResourceName
}

// Cached returns the site as the caches of started informers have it.
func Cached(core coreinformers.Interface) (s Site) {
	s.Nodes, _ = core.Nodes().Lister().List(labels.Everything()) // a cache has no errors
	s.Pods, _ = core.Pods().Lister().List(labels.Everything())
	s.Volumes, _ = core.PersistentVolumes().Lister().List(labels.Everything())
	return s
}

// Places returns the sorted names of the nodes that could run a pod, or else an error that says why none could. A pod
// with a nodeName is tried only there. Pods that it may preempt are not in its way.
func (s Site) Places(pod *corev1.Pod) (places []string, _ error) {
	nodes, judged, volumes := s.candidates(pod), s.certain(pod), s.volumesOf(pod)
	site := placement.NewSite(s.Nodes, slices.DeleteFunc(slices.Clone(s.Pods), func(other *corev1.Pod) bool {
		return preempts(pod, other)
	}))
	tied := s.tiedTo(judged, volumes)
	var refusals []string
	for _, node := range nodes {
		err := fits(site, judged, node)
		if err == nil {
			err = reaches(node, volumes, tied)
		}
		if err == nil || foreign(pod) {
			places = append(places, node.Name)
		} else if len(refusals) < maxNamed {
			refusals = append(refusals, node.Name+" "+err.Error())
		}
	}
	switch {
	case len(places) > 0:
		return places, nil
	case len(nodes) == 0:
		return nil, errors.New(strings.TrimSpace("there is no Node " + pod.Spec.NodeName))
	case len(nodes) > maxNamed:
		refusals = append(refusals, fmt.Sprintf("and %d more", len(nodes)-maxNamed))
	}
	return nil, errors.New(strings.Join(refusals, ", "))
}

// candidates are the nodes that a pod asks for, sorted. If it selects none they are all, so that an error says that.
func (s Site) candidates(pod *corev1.Pod) []*corev1.Node {
	all := slices.SortedFunc(slices.Values(s.Nodes), func(a, b *corev1.Node) int { return strings.Compare(a.Name, b.Name) })
	if name := pod.Spec.NodeName; name != "" {
		return slices.DeleteFunc(all, func(n *corev1.Node) bool { return n.Name != name })
	}
	required := nodeaffinity.GetRequiredNodeAffinity(pod)
	selected := slices.DeleteFunc(slices.Clone(all), func(n *corev1.Node) bool {
		matches, err := required.Match(n)
		return !matches || err != nil
	})
	if len(selected) == 0 || foreign(pod) {
		return all
	}
	return selected
}

func foreign(pod *corev1.Pod) bool {
	return pod.Spec.SchedulerName != "" && pod.Spec.SchedulerName != corev1.DefaultSchedulerName
}

// certain returns a copy of a pod without the demands that cannot be judged ahead: the pods that it wants beside it may
// come with it, and only the scheduler allocates devices. A pod with a nodeName passes cordons.
func (s Site) certain(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		maps.DeleteFunc(c.Resources.Requests, func(name corev1.ResourceName, _ resource.Quantity) bool {
			return slices.Contains(s.ByClaim, name) || deviceclaims.Backs(pod, name)
		})
	}
	pod.Spec.ResourceClaims, pod.Status = nil, corev1.PodStatus{}
	if pod.Spec.Affinity != nil {
		pod.Spec.Affinity.PodAffinity = nil
	}
	if pod.Spec.NodeName != "" {
		every := corev1.Toleration{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, every)
	}
	return pod
}

func preempts(pod, other *corev1.Pod) bool {
	return pod.Spec.NodeName == "" && ptr.Deref(pod.Spec.PreemptionPolicy, "") != corev1.PreemptNever &&
		corehelpers.PodPriority(other) < corehelpers.PodPriority(pod)
}

func fits(site *placement.Site, pod *corev1.Pod, node *corev1.Node) error {
	if len(node.Status.Allocatable) == 0 { // its agent has not reported yet, so nothing is certain
		return nil
	}
	return site.Fits(pod, node.Name)
}

func (s Site) volumesOf(pod *corev1.Pod) []*corev1.PersistentVolume {
	return slices.DeleteFunc(slices.Clone(s.Volumes), func(pv *corev1.PersistentVolume) bool {
		return pv.Status.Phase == corev1.VolumeReleased || !uses(pod, pv)
	})
}

func uses(pod *corev1.Pod, pv *corev1.PersistentVolume) bool {
	claim := pv.Spec.ClaimRef
	return claim != nil && claimref.Uses(pod, claim.Namespace, claim.Name)
}

// tiedTo returns a pod that keeps one of the replicated volumes on its node, or nil. A node that does not suit the
// successor does not count: then the pods of that volume are about to move together.
func (s Site) tiedTo(pod *corev1.Pod, volumes []*corev1.PersistentVolume) *corev1.Pod {
	for _, pv := range volumes {
		home := slices.IndexFunc(s.Nodes, func(n *corev1.Node) bool { return n.Name == volume.Home(pv) })
		if volume.Kind(pv) != volume.KindReplicated || home < 0 || placement.Suits(pod, s.Nodes[home]) != nil {
			continue
		}
		for _, other := range s.Pods {
			active := other.DeletionTimestamp == nil && !podutil.IsPodTerminal(other)
			if active && other.Spec.NodeName == volume.Home(pv) && uses(other, pv) {
				return other
			}
		}
	}
	return nil
}

// reaches says why a pod could not have its volumes on a node. The error reads after the node's name.
func reaches(node *corev1.Node, volumes []*corev1.PersistentVolume, tied *corev1.Pod) error {
	if tied != nil && tied.Spec.NodeName != node.Name {
		return fmt.Errorf("cannot get the volume that pod %s uses on %s", tied.Name, tied.Spec.NodeName)
	}
	for _, pv := range volumes {
		if volume.Kind(pv) != volume.KindReplicated && storagehelpers.CheckNodeAffinity(pv, node.Labels) != nil {
			return fmt.Errorf("does not have the volume of claim %s", alias.ClaimOf(pv, pv.Spec.ClaimRef.Namespace))
		}
	}
	return nil
}

// Without returns the site after some pods have stopped.
func (s Site) Without(stopped ...*corev1.Pod) Site {
	s.Pods = slices.DeleteFunc(slices.Clone(s.Pods), func(pod *corev1.Pod) bool {
		return slices.ContainsFunc(stopped, func(old *corev1.Pod) bool {
			return old.Namespace == pod.Namespace && old.Name == pod.Name
		})
	})
	return s
}

// With returns the site after a pod has started on a node.
func (s Site) With(pod *corev1.Pod, node string) Site {
	bound := *pod
	bound.Spec.NodeName = node
	s.Pods = append(slices.Clip(s.Pods), &bound)
	return s
}
