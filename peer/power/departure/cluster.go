package departure

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/node/placement/inventory"
	"github.com/rundigitalplatform/rookery/volume"
)

// view is what the caches have. Workloads are read from the API: only leaders keep them in memory.
func (d *Departure) view(ctx context.Context) view {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	core := d.cfg.Informers.Core().V1()
	v := view{
		self: d.cfg.Name, nodes: d.others(), pods: d.pods(), surging: map[types.UID]bool{},
		claims: core.PersistentVolumeClaims().Lister(), volumes: core.PersistentVolumes().Lister(),
	}
	var err error
	if v.devices, err = inventory.Read(ctx, d.cfg.Client.ResourceV1(), v.pods); err != nil {
		d.cfg.Log.Warn("pods with ResourceClaims are not handed over", "err", err)
	}
	for _, pod := range v.pods {
		owner := metav1.GetControllerOf(pod)
		if pod.Spec.NodeName != v.self || owner == nil || owner.Kind != "ReplicaSet" {
			continue
		}
		if _, asked := v.surging[owner.UID]; asked {
			continue
		}
		may, err := d.surging(ctx, pod.Namespace, owner.Name)
		if err != nil {
			d.cfg.Log.Warn("pod does not serve until its successor does: its workload is not known", "pod", key(pod), "err", err)
		}
		v.surging[owner.UID] = may
	}
	return v
}

// surging tells whether a ReplicaSet may have more pods running than its replicas.
func (d *Departure) surging(ctx context.Context, namespace, name string) (bool, error) {
	set, err := d.cfg.Client.AppsV1().ReplicaSets(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	owner := metav1.GetControllerOf(set)
	if owner == nil || owner.Kind != "Deployment" {
		return owner == nil, nil
	}
	deployment, err := d.cfg.Client.AppsV1().Deployments(namespace).Get(ctx, owner.Name, metav1.GetOptions{})
	return err == nil && surges(deployment.Spec.Strategy), err
}

func (d *Departure) pods() []*v1.Pod {
	all, _ := d.cfg.Informers.Core().V1().Pods().Lister().List(labels.Everything()) // a cache does not fail to list
	return all
}

// others are the other nodes that are Ready and alive, by name.
func (d *Departure) others() []*v1.Node {
	all, _ := d.cfg.Informers.Core().V1().Nodes().Lister().List(labels.Everything()) // a cache does not fail to list
	ready := func(c v1.NodeCondition) bool { return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue }
	all = slices.DeleteFunc(all, func(n *v1.Node) bool {
		return n.Name == d.cfg.Name || !d.cfg.Alive(n.Name) || !slices.ContainsFunc(n.Status.Conditions, ready)
	})
	slices.SortFunc(all, func(a, b *v1.Node) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// wanted is how many Ready pods each controller has elsewhere when these have their successors.
func (d *Departure) wanted(serving []fate) map[types.UID]int {
	ready, wanted := d.readyElsewhere(), map[types.UID]int{}
	for _, f := range serving {
		owner := metav1.GetControllerOf(f.pod).UID
		wanted[owner] = max(wanted[owner], ready[owner]) + 1
	}
	return wanted
}

func (d *Departure) succeeded(wanted map[types.UID]int) bool {
	ready := d.readyElsewhere()
	for owner, n := range wanted {
		if ready[owner] < n {
			return false
		}
	}
	return true
}

// readyElsewhere counts the Ready pods of other nodes, by controller.
func (d *Departure) readyElsewhere() map[types.UID]int {
	count := map[types.UID]int{}
	for _, pod := range d.pods() {
		owner := metav1.GetControllerOfNoCopy(pod)
		if owner != nil && pod.Spec.NodeName != d.cfg.Name && pod.DeletionTimestamp == nil && podutil.IsPodReady(pod) {
			count[owner.UID]++
		}
	}
	return count
}

// remains tells whether a pod is still in the API, or one of its replicated volumes on this peer.
func (d *Departure) remains(pod *v1.Pod) bool {
	core := d.cfg.Informers.Core().V1()
	if now, err := core.Pods().Lister().Pods(pod.Namespace).Get(pod.Name); err == nil && now.UID == pod.UID {
		return true
	}
	used := volume.UsedBy(pod, core.PersistentVolumeClaims().Lister(), core.PersistentVolumes().Lister())
	return slices.ContainsFunc(used, func(pv *v1.PersistentVolume) bool {
		return volume.Kind(pv) == volume.KindReplicated && volume.Home(pv) == d.cfg.Name
	})
}

// evict deletes pods, and returns those of which that is known to have worked. Disruption budgets are not asked:
// the machine goes anyway.
func (d *Departure) evict(ctx context.Context, fates []fate) (deleted []fate) {
	const atOnce = 32 // writes that come together share one fsync
	ctx, cancel := context.WithTimeout(ctx, deleteTime)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(atOnce)
	failures := make([]error, len(fates))
	for i, f := range fates {
		group.Go(func() error { failures[i] = d.delete(ctx, f.pod); return nil })
	}
	_ = group.Wait() // each has its own error
	for i, f := range fates {
		if err := failures[i]; err != nil && !apierrors.IsNotFound(err) {
			d.cfg.Log.Warn("pod is not handed over; it is replaced when this machine has gone", "pod", key(f.pod), "err", err)
			continue
		}
		d.cfg.Log.Info("pod is handed over", "pod", key(f.pod), "serves meanwhile", f.serves)
		deleted = append(deleted, f)
	}
	return deleted
}

// delete marks a pod as disrupted first, as Kubernetes' evictions do: a Job's failure policy goes by that.
func (d *Departure) delete(ctx context.Context, pod *v1.Pod) error {
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": pod.UID},
		"status": map[string]any{"conditions": []v1.PodCondition{{
			Type: v1.DisruptionTarget, Status: v1.ConditionTrue, LastTransitionTime: metav1.Now(),
			Reason: v1.PodReasonTerminationByKubelet, Message: "The pod is handed over to another machine, because this one stops.",
		}}},
	})
	if err != nil {
		return err
	}
	pods := d.cfg.Client.CoreV1().Pods(pod.Namespace)
	if _, err := pods.Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status"); err != nil {
		return fmt.Errorf("mark as disrupted: %w", err)
	}
	return pods.Delete(ctx, pod.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}})
}
