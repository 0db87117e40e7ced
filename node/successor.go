package node

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume"
)

// refuge returns another peer, free of pressure, on which a pod's successor could start at once; "": there is none.
func (a *Agent) refuge(ctx context.Context, pod *v1.Pod) (string, error) {
	nodes, _ := a.node.inf.Lister().List(everything()) // a cache cannot fail
	healthy := slices.DeleteFunc(slices.Clone(nodes), func(node *v1.Node) bool {
		lacks := func(c *v1.Container) bool { return !placement.HasImage(node, c.Image) }
		return node.Name == a.cfg.Name || !hasCondition(&node.Status, v1.NodeReady, v1.ConditionTrue) ||
			placement.UnderPressure(node) || slices.ContainsFunc(spec.Containers(pod), lacks)
	})
	if len(healthy) == 0 || slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return v.HostPath != nil }) {
		return "", nil
	}
	if scheduled, err := a.successorIsScheduled(ctx, pod); !scheduled {
		return "", err
	}
	devices, err := inventory.Read(ctx, a.plugins.api, []*v1.Pod{pod})
	if err != nil {
		return "", err
	}
	pods, _ := a.api.pods.List(everything())
	site := placement.NewSite(nodes, pods).WithDevices(devices)
	for _, node := range healthy {
		if site.Fits(pod, node.Name) == nil && a.volumesFollow(site, pod, node) {
			return node.Name, nil
		}
	}
	return "", nil
}

// successorIsScheduled reports whether a pod is a replica whose template names no node. A Job's pod is none: its
// successor would begin the work again.
func (a *Agent) successorIsScheduled(ctx context.Context, pod *v1.Pod) (bool, error) {
	owner, apps := metav1.GetControllerOfNoCopy(pod), a.layers.Workloads
	switch {
	case owner == nil:
	case owner.Kind == "ReplicaSet":
		set, err := apps.ReplicaSets(pod.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if err != nil {
			return false, fmt.Errorf("read ReplicaSet %s: %w", owner.Name, err)
		}
		return set.Spec.Template.Spec.NodeName == "", nil
	case owner.Kind == "StatefulSet":
		set, err := apps.StatefulSets(pod.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
		if err != nil {
			return false, fmt.Errorf("read StatefulSet %s: %w", owner.Name, err)
		}
		return set.Spec.Template.Spec.NodeName == "", nil
	}
	return false, nil
}

// requestEviction evicts a pod through the API, so that an island keeps its pods and PodDisruptionBudgets hold.
func (a *Agent) requestEviction(ctx context.Context, pod *v1.Pod) error {
	return a.cfg.Client.CoreV1().Pods(pod.Namespace).EvictV1(ctx, &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
		DeleteOptions: metav1.NewPreconditionDeleteOptions(string(pod.UID)),
	})
}

// volumesFollow tells whether the pod could have its volumes on another node.
func (a *Agent) volumesFollow(site *placement.Site, pod *v1.Pod, node *v1.Node) bool {
	core := a.cfg.Informers.Core().V1()
	return !slices.ContainsFunc(claimref.All(pod, ""), func(ref string) bool {
		namespace, name := claimref.Split(ref, "")
		claim, err := core.PersistentVolumeClaims().Lister().PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			return true
		}
		pv, err := core.PersistentVolumes().Lister().Get(claim.Spec.VolumeName)
		shares := func(other *v1.Pod) bool { return other.UID != pod.UID && claimref.Uses(other, "", ref) }
		return err != nil || pv.Spec.HostPath != nil || storagehelpers.CheckNodeAffinity(pv, node.Labels) != nil ||
			volume.Kind(pv) == volume.KindReplicated &&
				(slices.ContainsFunc(site.Pods(a.cfg.Name), shares) || !volume.Takes(node, volume.Pool(pv)))
	})
}
