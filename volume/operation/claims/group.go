package claims

import (
	"context"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
)

// Group is what lives on one machine with a claim: its pods, their other replicated volumes, the pods of those,
// and so on.
type Group struct {
	// Volumes are the replicated ones. Generic ephemeral volumes are left out: they end with their pods.
	Volumes []Claimed
	// local are the local volumes of the pods, which keep them on a machine.
	local []Claimed
	// deleted is a claim that goes with its last pod; "": none does.
	deleted string
	Pods    []v1.Pod // neither finished nor terminating
}

// Claimed is a volume with a reference to its claim, from the namespace in which its group was asked for.
type Claimed struct {
	Claim string
	PV    *v1.PersistentVolume
}

// Shown is how a message names the claim.
func (v Claimed) Shown() string {
	if ref := v.PV.Spec.ClaimRef; ref != nil && ref.Name == v.Claim {
		return alias.ClaimOf(v.PV, ref.Namespace)
	}
	return alias.OfVolume(v.PV).Name(v.Claim)
}

// GroupOf returns the group of a claim with a replicated volume.
func GroupOf(ctx context.Context, client kubernetes.Interface, namespace, claim string) (g Group, _ error) {
	seen := map[string]bool{}
	for next := []string{claim}; len(next) > 0; {
		var connecting []string
		for _, ref := range next {
			if seen[ref] {
				continue
			}
			seen[ref] = true
			if connects, err := g.add(ctx, client, namespace, ref); err != nil {
				return g, err
			} else if connects {
				connecting = append(connecting, ref)
			}
		}
		pods, err := Pods(ctx, client, namespace, connecting...)
		if err != nil {
			return g, err
		}
		next = nil
		for _, pod := range pods {
			same := func(other v1.Pod) bool { return other.Namespace == pod.Namespace && other.Name == pod.Name }
			if pod.DeletionTimestamp == nil && !slices.ContainsFunc(g.Pods, same) {
				g.Pods, next = append(g.Pods, pod), append(next, claimref.All(&pod, namespace)...)
			}
		}
	}
	return g, nil
}

// add notes the volume of a claim, and tells whether the claim's pods belong to the group.
func (g *Group) add(ctx context.Context, client kubernetes.Interface, from, ref string) (bool, error) {
	namespace, name := claimref.Split(ref, from)
	claim, err := client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && claim.Spec.VolumeName == "" {
		return false, nil // no pod runs with it yet
	}
	if err != nil {
		return false, fmt.Errorf("read claim %s: %w", ref, err)
	}
	pv, err := client.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	if err != nil {
		return false, fmt.Errorf("read the volume of claim %s: %w", alias.Alone(claim).In(from, ref), err)
	} else if claimref.Taken(pv, claim) {
		return false, nil
	}
	if claim.DeletionTimestamp != nil {
		g.deleted = alias.Alone(claim).In(from, ref)
	}
	switch owner := metav1.GetControllerOf(claim); {
	case owner != nil && owner.Kind == "Pod":
	case volume.Kind(pv) == volume.KindReplicated:
		g.Volumes = append(g.Volumes, Claimed{ref, pv})
	case volume.Kind(pv) == volume.KindLocal:
		g.local = append(g.local, Claimed{ref, pv})
	}
	return volume.Kind(pv) == volume.KindReplicated, nil
}

// VolumesOff returns the group's volumes that are not on a peer.
func (g Group) VolumesOff(peer string) []Claimed {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v Claimed) bool { return volume.Home(v.PV) == peer })
}

// PodsOff returns the group's pods that are bound to other peers than the given one.
func (g Group) PodsOff(peer string) []v1.Pod {
	return slices.DeleteFunc(slices.Clone(g.Pods), func(p v1.Pod) bool {
		return p.Spec.NodeName == "" || p.Spec.NodeName == peer
	})
}

// Busy is [volume.Busy] for the group's replicated volumes, or an error if one of its claims is being deleted.
func (g Group) Busy(except string) error {
	if g.deleted != "" {
		return fmt.Errorf("claim %s is being deleted, and would be removed when its pods stop: see `rookery status`", g.deleted)
	}
	for _, v := range g.Volumes {
		if err := volume.Busy(v.PV, except); err != nil {
			return err
		}
	}
	return nil
}

// CanMove says why the group's pods would not come back on a peer.
func (g Group) CanMove(to string) error {
	for _, pod := range g.PodsOff(to) {
		switch owner := metav1.GetControllerOf(&pod); {
		case owner == nil:
			return fmt.Errorf("pod %s uses the volume, and has no controller to recreate it: delete it first", pod.Name)
		case owner.Kind == "DaemonSet":
			return fmt.Errorf("pod %s uses the volume, and DaemonSet %s keeps it on %s: take it off that machine first",
				pod.Name, owner.Name, pod.Spec.NodeName)
		}
	}
	for _, v := range g.local {
		if home := volume.Home(v.PV); home != to {
			return fmt.Errorf("a pod of the volume also uses claim %s, whose local volume keeps it on %s: "+
				"copy that data into a claim of the class %s first", v.Shown(), home, volume.KindReplicated)
		}
	}
	return nil
}

// EvictableTogether is an error if a PodDisruptionBudget would never let all the pods be down at once. Pods of a group
// cannot move one by one: the successor of the first waits for the last to end.
func EvictableTogether(ctx context.Context, client kubernetes.Interface, pods []v1.Pod) error {
	if len(pods) < 2 {
		return nil
	}
	namespace := pods[0].Namespace
	if slices.ContainsFunc(pods, func(pod v1.Pod) bool { return pod.Namespace != namespace }) {
		namespace = metav1.NamespaceAll
	}
	budgets, err := client.PolicyV1().PodDisruptionBudgets(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list PodDisruptionBudgets: %w", err)
	}
	for _, budget := range budgets.Items {
		selector, err := metav1.LabelSelectorAsSelector(budget.Spec.Selector)
		if err != nil {
			return fmt.Errorf("read PodDisruptionBudget %s: %w", budget.Name, err)
		}
		var covered int32
		for _, pod := range pods {
			if pod.Namespace == budget.Namespace && selector.Matches(labels.Set(pod.Labels)) {
				covered++
			}
		}
		if allowed := max(budget.Status.ExpectedPods-budget.Status.DesiredHealthy, 0); covered > max(allowed, 1) {
			return fmt.Errorf("%d pods must end together for the move, and PodDisruptionBudget %s lets only %d be down: "+
				"relax or delete it first", covered, budget.Name, allowed)
		}
	}
	return nil
}
