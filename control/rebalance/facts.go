package rebalance

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Facts are the cluster's objects of all namespaces, in any order. They are never changed.
type Facts struct {
	Nodes        []*corev1.Node
	Pods         []*corev1.Pod
	Deployments  []*appsv1.Deployment
	ReplicaSets  []*appsv1.ReplicaSet
	StatefulSets []*appsv1.StatefulSet
	Autoscalers  []*autoscalingv2.HorizontalPodAutoscaler
	Budgets      []*policyv1.PodDisruptionBudget
	Claims       []*corev1.PersistentVolumeClaim
	Volumes      []*corev1.PersistentVolume
	// Lacks says which Secret or ConfigMap of a running pod is gone, so that no successor could start. It is asked only
	// just before the pod would be stopped. nil: none is.
	Lacks func(*corev1.Pod) error
	// Written returns a file that a Compose container has written outside its volumes, or "". It is asked only about
	// pods that could otherwise move now. nil: there are no such files.
	Written func(*corev1.Pod) (path string, _ error)
}

// cluster is the facts, indexed.
type cluster struct {
	Facts
	nodes     map[string]*corev1.Node
	byUID     map[types.UID]*corev1.Pod
	workloads map[types.UID]*workload // by the UID of the pods' controller
	// pods are the active ones by namespace and name, without those in surplus.
	pods, surplus []*corev1.Pod
	losses        map[types.UID]error // the results of losesFiles
}

func index(f Facts) *cluster {
	c := &cluster{Facts: f, nodes: map[string]*corev1.Node{}, byUID: map[types.UID]*corev1.Pod{}, workloads: workloadsOf(f)}
	c.losses = map[types.UID]error{}
	for _, node := range f.Nodes {
		c.nodes[node.Name] = node
	}
	for _, pod := range f.Pods {
		switch c.byUID[pod.UID] = pod; {
		case !active(pod):
		case Surplus(pod, f.Pods):
			c.surplus = append(c.surplus, pod)
		default:
			c.pods = append(c.pods, pod)
		}
	}
	slices.SortFunc(c.pods, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	for _, pod := range c.pods {
		if w := c.workloads[ownerOf(pod)]; w != nil {
			w.pods = append(w.pods, pod)
		}
	}
	return c
}

// find returns the first object that matches; nil: none does.
func find[T any](all []*T, matches func(*T) bool) *T {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return nil
}

// pod may be one that has ended; nil: it is gone.
func (c *cluster) pod(uid types.UID) *corev1.Pod { return c.byUID[uid] }

func (c *cluster) volume(name string) *corev1.PersistentVolume {
	return find(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == name })
}

// readyCondition returns the node's, if it is true.
func readyCondition(node *corev1.Node) *corev1.NodeCondition {
	for i, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue {
			return &node.Status.Conditions[i]
		}
	}
	return nil
}

// open tells whether a node, which may be nil, takes part: pods move neither to nor from others.
func open(node *corev1.Node) bool {
	return node != nil && node.DeletionTimestamp == nil && !node.Spec.Unschedulable && readyCondition(node) != nil
}
