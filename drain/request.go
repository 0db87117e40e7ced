// Package drain decides what becomes of the pods and volumes of a node that is emptied. `rookery drain` asks it about
// the volumes, and leaves the pods to kubectl. The console's drain must outlast a browser tab, so it is a [Request] on
// the Node: package controller evicts its pods, and [Look] says how far that is. Volumes leave a cordoned node by
// themselves once no pod uses them; [Scope.Prepare] has them copied before that.
package drain

import (
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Annotation of a Node has a [Request] as JSON. It counts only while the Node is cordoned. Whoever may write it could
// evict the same pods by a taint.
const Annotation = "rookery.io/drain"

// Request is a drain that somebody has agreed to.
type Request struct {
	Since metav1.Time `json:"since"`
	// Pods are evicted, and no others: one that tolerates the cordon would come back for ever.
	Pods []types.UID `json:"pods"`
	// Accepted: a leader has seen it. One of an older version does not.
	Accepted bool `json:"accepted,omitempty"`
	// Refused says why the last eviction of a pod has failed, or was put off. It is tried again.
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

// String is the value of [Annotation].
func (r Request) String() string {
	text, err := json.Marshal(r)
	if err != nil {
		panic(err) // of plain fields, which is impossible
	}
	return string(text)
}
