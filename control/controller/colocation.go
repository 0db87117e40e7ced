package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/move"
)

// colocatePause is the time between two moves for one pod: each may restart the others.
const colocatePause = 5 * time.Minute

func isLent(obj any) bool {
	claim, ok := obj.(*corev1.PersistentVolumeClaim)
	return ok && len(claimref.Borrowers(claim)) > 0
}

// colocation moves the group of a lent claim when one of its pods cannot join the others. Within a project all pods of a
// group have the same constraints. Those of several have not: most fail over, and one with a device waits for its machine.
type colocation struct {
	*env
	admin kubernetes.Interface
	begun map[types.UID]time.Time // by the pod that waited
}

func runColocation(ctx context.Context, e *env) error {
	admin, err := e.adminClient()
	if err != nil {
		return err
	}
	if err := e.synced(ctx, e.Core().V1().Nodes().Informer(), podsOf(e), claimsOf(e)); err != nil {
		return err
	}
	e.loop(ctx, nil, nil, tick, colocation{e, admin, map[types.UID]time.Time{}}.reconcile)
	return nil
}

func (c colocation) reconcile(ctx context.Context) (failures error) {
	maps.DeleteFunc(c.begun, func(_ types.UID, at time.Time) bool { return time.Since(at) > colocatePause })
	for _, pod := range cached[corev1.Pod](podsOf(c)) {
		refused := slices.ContainsFunc(pod.Status.Conditions, func(is corev1.PodCondition) bool {
			return is.Type == corev1.PodScheduled && is.Reason == corev1.PodReasonUnschedulable
		})
		if !refused || pod.Spec.NodeName != "" || !c.begun[pod.UID].IsZero() || c.cfg.Operations == nil {
			continue
		}
		for _, key := range claimref.All(pod, "") {
			if claim, _, _ := claimsOf(c).GetStore().GetByKey(key); isLent(claim) { // a cache has no errors
				failures = errors.Join(failures, c.moveFor(ctx, pod, key))
				break
			}
		}
	}
	return failures
}

// moveFor begins the move of a claim's group, if that would let a pod run.
func (c colocation) moveFor(ctx context.Context, pod *corev1.Pod, key string) error {
	namespace, name := claimref.Split(key, "")
	group, err := claims.GroupOf(ctx, c.admin, namespace, name)
	if err != nil {
		return err
	}
	pods := cached[corev1.Pod](podsOf(c))
	devices, err := inventory.Read(ctx, c.admin.ResourceV1(), pods)
	if err != nil {
		return err
	}
	to := commonNode(group, pod, cached[corev1.Node](c.Core().V1().Nodes().Informer()), pods, devices)
	if to == "" || len(group.PodsOff(to)) == 0 {
		return nil
	}
	spec := operation.MoveSpec{Namespace: namespace, Claim: name, To: to}
	begun, err := c.beginMove(ctx, c.admin, spec, "colocation", fmt.Sprintf("where pod %s/%s can run", pod.Namespace, pod.Name))
	if begun {
		c.begun[pod.UID] = time.Now()
	}
	return err
}

// beginMove submits the move of a claim's group for a controller, unless something stands in its way.
// why ends the title, and locks are [operation.Operation.Locks].
func (e *env) beginMove(ctx context.Context, admin kubernetes.Interface, spec operation.MoveSpec, controller, why string,
	locks ...string) (begun bool, _ error) {
	plan, err := (&move.Move{API: admin, Namespace: spec.Namespace, Claim: spec.Claim, To: spec.To}).Plan(ctx)
	if err != nil { // as while a peer is away, or the volume is busy
		e.logger.Debug("a group cannot move yet", "namespace", spec.Namespace, "claim", spec.Claim, "to", spec.To, "err", err)
		return false, nil
	}
	op := spec.Operation(plan.Claims, lookup.Aliases(ctx, admin, spec.Namespace+"/"+spec.Claim))
	op.ID, op.Title = operation.Digest(string(op.Spec)), op.Title+", "+why
	op.Locks, op.As = locks, user.DefaultInfo{Name: "system:rookery:" + controller, Groups: []string{user.SystemPrivilegedGroup}}
	if err = e.cfg.Operations.Begin(ctx, op); errors.As(err, new(*operation.Busy)) {
		return false, nil
	}
	return err == nil, err
}

// commonNode is where a waiting pod can run with the bound ones of its group, of which the fewest have to move; "": nowhere.
func commonNode(group claims.Group, waiting *corev1.Pod, nodes []*corev1.Node, pods []*corev1.Pod,
	devices placement.Devices) (best string) {
	for _, node := range placement.NewSite(nodes, nil).Nodes() {
		site, moving := placement.NewSite(nodes, pods).WithDevices(devices), group.PodsOff(node)
		unfit := slices.ContainsFunc(append(moving, *waiting), func(pod corev1.Pod) bool {
			defer site.Move(&pod, node)
			return site.Fits(&pod, node) != nil
		})
		if !unfit && group.CanMove(node) == nil && (best == "" || len(moving) < len(group.PodsOff(best))) {
			best = node
		}
	}
	return best
}
