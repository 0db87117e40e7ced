package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/drain"
	"github.com/rundigitalplatform/rookery/internal/leaf/printable"
	"github.com/rundigitalplatform/rookery/internal/objects/claimref"
	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/placement/inventory"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/volume"
)

func drainedNodesOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Core().V1().Nodes().Informer()
}

func hasDrain(obj any) bool {
	node, ok := obj.(*corev1.Node)
	return ok && metav1.HasAnnotation(node.ObjectMeta, drain.Annotation)
}

// runDrains evicts the pods that a [drain.Request] names. What is refused is tried again at each tick, as by kubectl.
func runDrains(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w, nodes, pods, volumes := newWaker(), drainedNodesOf(e), allPodsOf(e), volumesOf(e)
	handler := cache.FilteringResourceEventHandler{FilterFunc: hasDrain, Handler: w.handler()}
	if _, err := nodes.AddEventHandler(handler); err != nil {
		return fmt.Errorf("watch for changes: %w", err)
	}
	if err := e.synced(ctx, nodes, pods, volumes); err != nil {
		return err
	}
	timer := time.AfterFunc(time.Hour, w.wake)
	defer timer.Stop()
	e.loop(ctx, w, nil, tick, func(ctx context.Context) (failures error) {
		for _, node := range cached[corev1.Node](nodes) {
			if !hasDrain(node) {
				continue
			}
			if strings.Contains(node.Annotations[drain.Annotation], drain.Copying) {
				timer.Reset(time.Second)
			}
			devices, err := inventory.Read(ctx, client.ResourceV1(), cached[corev1.Pod](pods))
			if err != nil {
				return errors.Join(failures, err)
			}
			state := drain.State{
				Nodes: cachedValues[corev1.Node](nodes), Pods: cachedValues[corev1.Pod](pods),
				Volumes: cachedValues[corev1.PersistentVolume](volumes), Devices: devices,
			}
			failures = errors.Join(failures, drainNode(ctx, client, e.cfg.Operations, node, state))
		}
		return failures
	})
	return nil
}

// cachedValues are shallow copies of what is [cached].
func cachedValues[T any](informer cache.SharedIndexInformer) (all []T) {
	for _, object := range cached[T](informer) {
		all = append(all, *object)
	}
	return all
}

// drainNode evicts what is left of a node's request, and writes the Node only if there is news. It removes the request
// if that is cancelled or the node uncordoned, so that the next cordon is no drain. locks may be nil.
func drainNode(ctx context.Context, client kubernetes.Interface, locks operation.Locks, node *corev1.Node,
	state drain.State) error {
	request, err := drain.RequestOf(node)
	if err != nil {
		return err
	}
	scope := drain.Scope{Nodes: []string{node.Name}}
	if request == nil || request.Cancelled {
		var ended drain.Request
		if json.Unmarshal([]byte(node.Annotations[drain.Annotation]), &ended) == nil { // a damaged one only has to go
			_, locked := drainOperation(locks, node, &ended, state)
			if err := scope.CallOff(ctx, client, state, unhindered(ended.Pods, locked)); err != nil {
				return err
			}
		}
		return recordDrain(ctx, client, node, nil)
	}
	left := slices.DeleteFunc(slices.Clone(state.Pods), func(pod corev1.Pod) bool {
		return pod.Spec.NodeName != node.Name || pod.DeletionTimestamp != nil || !slices.Contains(request.Pods, pod.UID)
	})
	op, refused := drainOperation(locks, node, request, state)
	if locks != nil && (len(left) > 0 || !request.Accepted) {
		if err := locks.Begin(ctx, op); err != nil {
			return fmt.Errorf("lock the claims on %s: %w", node.Name, err)
		}
	}
	waits, err := scope.Prepare(ctx, client, state, unhindered(request.Pods, refused))
	maps.Copy(refused, waits)
	for _, pod := range left {
		if refused[pod.UID] != "" {
			continue
		}
		if err := claims.Stop(ctx, client, &pod, claims.Stopping{Delete: request.Delete, Grace: request.Grace}); err != nil {
			refused[pod.UID] = refusalOf(err)
		}
	}
	if request.Accepted && maps.Equal(refused, request.Refused) {
		return err
	}
	request.Accepted, request.Refused = true, refused
	return errors.Join(err, recordDrain(ctx, client, node, request))
}

func unhindered(pods []types.UID, reasons map[types.UID]string) []types.UID {
	return slices.DeleteFunc(slices.Clone(pods), func(pod types.UID) bool { return reasons[pod] != "" })
}

// drainOperation is that of a request, with the replicated claims on the node that no other operation has. locked says
// for which one the pods of the others wait.
func drainOperation(locks operation.Locks, node *corev1.Node, request *drain.Request, state drain.State) (
	op operation.Operation, locked map[types.UID]string) {
	op = operation.For(operation.Drain, "Drain "+node.Name, operation.Request{Name: node.Name, ID: request.ID()})
	locked = map[types.UID]string{}
	for _, pv := range state.Volumes {
		ref, one := pv.Spec.ClaimRef, op
		if locks == nil || ref == nil || volume.Kind(&pv) != volume.KindReplicated || volume.Home(&pv) != node.Name {
			continue
		}
		one.Claims = []string{ref.Namespace + "/" + ref.Name}
		busy := locks.Conflict(one)
		if busy == nil {
			op.Claims = append(op.Claims, one.Claims...)
			continue
		}
		for _, pod := range state.Pods {
			if slices.Contains(request.Pods, pod.UID) && claimref.Uses(&pod, ref.Namespace, ref.Name) {
				locked[pod.UID] = max(locked[pod.UID], refusalOf(busy))
			}
		}
	}
	slices.Sort(op.Claims)
	return op, locked
}

func recordDrain(ctx context.Context, client kubernetes.Interface, node *corev1.Node, request *drain.Request) error {
	if err := drain.Record(ctx, client, node, request); !stale(err) {
		return err
	}
	return nil
}

// refusalOf is the reason of a refused eviction, short enough for an annotation to have one for each pod of a node.
func refusalOf(err error) string {
	const longest = 300
	text := err.Error()
	if cause, ok := apierrors.StatusCause(err, policyv1.DisruptionBudgetCause); ok {
		text = cause.Message
	}
	return printable.Cut(text, longest)
}
