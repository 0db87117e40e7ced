// Package drain decides what becomes of the pods and volumes of a node that is emptied. A drain is a [Request] on the
// Node, which the leader makes an operation: [Steps] is its plan, and [Look] says how far that is. Volumes
// leave a cordoned node by themselves once no pod uses them; [Scope.Prepare] has them copied before that. `rookery drain`
// leaves a node without replicated volumes to kubectl.
package drain

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
)

// Annotation of a Node has a [Request] as JSON. It counts only while the Node is cordoned. Whoever may write it could
// evict the same pods by a taint.
const Annotation = "rookery.io/drain"

// Request is a drain that somebody has agreed to.
type Request struct {
	Since metav1.Time `json:"since"`
	// Pods are evicted, and no others: one that tolerates the cordon would come back for ever.
	Pods []types.UID `json:"pods"`
	// Selector has chosen them, so others are meant to stay. Grace and Delete are kubectl's --grace-period and
	// --disable-eviction.
	Selector string `json:"selector,omitempty"`
	Grace    *int64 `json:"grace,omitempty"`
	Delete   bool   `json:"delete,omitempty"`
	// Cancelled: the leader calls off what is left, and removes the request. The Node stays cordoned.
	Cancelled bool `json:"cancelled,omitempty"`
	// Accepted: a leader has seen it.
	Accepted bool `json:"accepted,omitempty"`
	// Refused says why the last eviction of a pod has failed, or was put off. It is tried again. A volume without pods
	// is listed if it waits for a program.
	Refused map[types.UID]string `json:"refused,omitempty"`
}

// RequestOf reads the request of a node; nil: it has none, or is not cordoned.
func RequestOf(node *v1.Node) (*Request, error) {
	text := node.Annotations[Annotation]
	if text == "" || !node.Spec.Unschedulable {
		return nil, nil
	}
	r := &Request{}
	if err := json.Unmarshal([]byte(text), r); err != nil {
		return nil, fmt.Errorf("the annotation %s of %s is damaged: uncordon it, and drain again: %w", Annotation, node.Name, err)
	}
	return r, nil
}

// Recorded is the request that a Node has, also if it no longer counts: a withdrawn one was cancelled, or its Node
// uncordoned. It is the zero value if there is none, or it is damaged.
func Recorded(node *v1.Node) (r Request, withdrawn bool) {
	text, has := node.Annotations[Annotation]
	if json.Unmarshal([]byte(text), &r) != nil {
		r = Request{}
	}
	return r, has && (r.Cancelled || !node.Spec.Unschedulable)
}

// Left returns those of some pods that are still to be evicted from a node.
func (r Request) Left(node string, pods []v1.Pod) []v1.Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(pod v1.Pod) bool {
		return pod.Spec.NodeName != node || pod.DeletionTimestamp != nil || !slices.Contains(r.Pods, pod.UID)
	})
}

// String is the value of [Annotation].
func (r Request) String() string {
	text, err := json.Marshal(r)
	if err != nil {
		panic(err) // of plain fields, which is impossible
	}
	return string(text)
}

// ID tells it from other requests of its node.
func (r Request) ID() string { return r.Since.UTC().Format(time.RFC3339) }

// Record writes a node's request and cordons the node, in one write that fails if the Node has changed since it was read.
// nil removes the request, and leaves the cordon as it is.
func Record(ctx context.Context, api kubernetes.Interface, node *v1.Node, r *Request) error {
	notes, spec := map[string]any{Annotation: nil}, map[string]any{}
	if r != nil {
		notes[Annotation], spec["unschedulable"] = r.String(), true
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": node.ResourceVersion, "annotations": notes}, "spec": spec,
	})
	if err == nil {
		_, err = api.CoreV1().Nodes().Patch(ctx, node.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("record the drain of %s: %w", node.Name, err)
	}
	return nil
}

// Submit is [Record] for a node as it is now. A drain that has some of its pods is under way, and stays one operation.
func Submit(ctx context.Context, api kubernetes.Interface, name string, r Request) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		node, err := api.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		own := func(pod types.UID) bool { return slices.Contains(r.Pods, pod) }
		earlier, damaged := RequestOf(node)
		if damaged == nil && earlier != nil && !earlier.Cancelled && slices.ContainsFunc(earlier.Pods, own) {
			r.Since = earlier.Since
		}
		return Record(ctx, api, node, &r)
	})
}
