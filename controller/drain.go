package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/drain"
	"github.com/rundigitalplatform/rookery/internal/printable"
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
	e.loop(ctx, w, nil, tick, func(ctx context.Context) (failures error) {
		for _, node := range cached[corev1.Node](nodes) {
			if !hasDrain(node) {
				continue
			}
			state := drain.State{
				Nodes: cachedValues[corev1.Node](nodes), Pods: cachedValues[corev1.Pod](pods),
				Volumes: cachedValues[corev1.PersistentVolume](volumes),
			}
			failures = errors.Join(failures, drainNode(ctx, client, node, state))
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
// from a node that was uncordoned, so that the next cordon is no drain.
func drainNode(ctx context.Context, client kubernetes.Interface, node *corev1.Node, state drain.State) error {
	request, err := drain.RequestOf(node)
	if err != nil {
		return err
	}
	scope := drain.Scope{Nodes: []string{node.Name}}
	if request == nil {
		var ended drain.Request
		if json.Unmarshal([]byte(node.Annotations[drain.Annotation]), &ended) == nil { // a damaged one only has to go
			if err := scope.CallOff(ctx, client, state, ended.Pods); err != nil {
				return err
			}
		}
		return recordDrain(ctx, client, node, nil)
	}
	refused, err := scope.Prepare(ctx, client, state, request.Pods)
	due := slices.DeleteFunc(slices.Clone(request.Pods), func(pod types.UID) bool { return refused[pod] != "" })
	maps.Copy(refused, evictAll(ctx, client, node.Name, state.Pods, due))
	if request.Accepted && maps.Equal(refused, request.Refused) {
		return err
	}
	request.Accepted, request.Refused = true, refused
	return errors.Join(err, recordDrain(ctx, client, node, new(request.String())))
}

// recordDrain writes a node's request; nil takes it away.
func recordDrain(ctx context.Context, client kubernetes.Interface, node *corev1.Node, value *string) error {
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"resourceVersion": node.ResourceVersion, "annotations": map[string]any{drain.Annotation: value},
	}})
	if err == nil {
		_, err = client.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil && !stale(err) {
		return fmt.Errorf("record the drain of %s: %w", node.Name, err)
	}
	return nil
}

// evictAll evicts those pods of a node that are wanted, and returns the reasons of the refusals.
func evictAll(ctx context.Context, client kubernetes.Interface, node string, pods []corev1.Pod,
	wanted []types.UID) map[types.UID]string {
	refused := map[types.UID]string{}
	for _, pod := range pods {
		if pod.Spec.NodeName != node || pod.DeletionTimestamp != nil || !slices.Contains(wanted, pod.UID) {
			continue
		}
		// No retries: the client would wait out each refusal's Retry-After, and the other pods with it.
		err := client.CoreV1().RESTClient().Post().Namespace(pod.Namespace).Resource("pods").Name(pod.Name).
			SubResource("eviction").MaxRetries(0).Body(&policyv1.Eviction{
			ObjectMeta:    metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name},
			DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}},
		}).Do(ctx).Error()
		if err != nil && !stale(err) {
			refused[pod.UID] = refusalOf(err)
		}
	}
	return refused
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
