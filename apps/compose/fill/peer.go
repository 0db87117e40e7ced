package fill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// peerFor chooses the peer on which a claim is filled, and where its pods will therefore start. It prefers
// the one that has their other volumes, and then the one that answers, to which the files have the shortest way.
func (f Filler) peerFor(ctx context.Context, plan *compose.Plan, claim string) (string, error) {
	self, err := f.Peers.Self(ctx)
	if err != nil {
		return "", err
	}
	nodes, err := f.API.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list nodes: %w", err)
	}
	volumes, err := f.API.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list volumes: %w", err)
	}
	pool, err := f.poolOf(ctx, plan, claim, volumes.Items)
	if err != nil {
		return "", err
	}
	suited := slices.DeleteFunc(nodes.Items, func(n v1.Node) bool { return !volume.Takes(&n, pool) })
	if len(suited) == 0 && pool != volume.DefaultPool {
		return "", fmt.Errorf("claim %s needs the pool %s, which no peer has or can use: see `rookery pools`", claim, pool)
	}
	pods := usersOf(plan, claim)
	return choose(suited, pods, cmp.Or(homeOf(volumes.Items, pods), self))
}

// poolOf is the pool that the volume of a claim asks for, or will.
func (f Filler) poolOf(ctx context.Context, plan *compose.Plan, name string, volumes []v1.PersistentVolume) (string, error) {
	for i := range volumes {
		pv, ref := &volumes[i], volumes[i].Spec.ClaimRef
		if volume.Name(pv) != "" && pv.Status.Phase == v1.VolumeBound && ref != nil && ref.Namespace == plan.Namespace && ref.Name == name {
			return volume.Pool(pv), nil
		}
	}
	for _, object := range plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is && claim.Name == name && claim.Spec.StorageClassName != nil {
			class, err := f.API.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
			if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // a peer without the pool refuses the files
				class, err = nil, nil
			}
			return volume.PoolFor(claim, class, nil), err
		}
	}
	return volume.DefaultPool, nil
}

// homeOf returns a peer that has data of the pods already, that of a local volume first; "": none has. Their volumes
// have to come together, and a local one cannot move.
func homeOf(volumes []v1.PersistentVolume, pods []*v1.Pod) (home string) {
	for i := range volumes {
		pv, ref := &volumes[i], volumes[i].Spec.ClaimRef
		if ref == nil || pv.Status.Phase != v1.VolumeBound || volume.AwaitsImport(pv) ||
			!slices.ContainsFunc(pods, func(pod *v1.Pod) bool { return claimref.Uses(pod, ref.Namespace, ref.Name) }) {
			continue
		}
		if home == "" || volume.Kind(pv) == volume.KindLocal {
			home = volume.Home(pv)
		}
	}
	return home
}

// choose returns the Ready node that suits the pods best: one that they may run on, then one that takes new pods, then
// the preferred one.
func choose(nodes []v1.Node, pods []*v1.Pod, preferred string) (string, error) {
	best, most := "", -1
	for i := range nodes {
		node := &nodes[i]
		if !slices.ContainsFunc(node.Status.Conditions, isReady) {
			continue
		}
		score := 0
		for _, good := range []bool{allows(node, pods), takesPods(node), node.Name == preferred} {
			if score *= 2; good {
				score++
			}
		}
		if score > most {
			best, most = node.Name, score
		}
	}
	if best == "" {
		return "", errors.New("no peer is Ready: `rookery status` says why")
	}
	return best, nil
}

func isReady(c v1.NodeCondition) bool { return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue }

func takesPods(node *v1.Node) bool {
	repels := func(t v1.Taint) bool {
		return t.Effect != v1.TaintEffectPreferNoSchedule || t.Key == v1.TaintNodeDiskPressure
	}
	return !node.Spec.Unschedulable && !slices.ContainsFunc(node.Spec.Taints, repels)
}

func allows(node *v1.Node, pods []*v1.Pod) bool {
	return !slices.ContainsFunc(pods, func(pod *v1.Pod) bool {
		matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node)
		return err != nil || !matches
	})
}

// usersOf returns a pod of each workload that names the claim.
func usersOf(plan *compose.Plan, claim string) (pods []*v1.Pod) {
	for _, object := range plan.Objects {
		var spec v1.PodSpec
		switch workload := object.(type) {
		case *appsv1.Deployment:
			spec = workload.Spec.Template.Spec
		case *batchv1.Job:
			spec = workload.Spec.Template.Spec
		}
		pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: plan.Namespace}, Spec: spec}
		if claimref.Uses(pod, plan.Namespace, claim) {
			pods = append(pods, pod)
		}
	}
	return pods
}
