package rebalance

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// StateNamespace and StateName are those of the ConfigMap with the [State]. The first move makes it.
	StateNamespace, StateName = metav1.NamespaceSystem, "rookery-rebalance"
	stateKey                  = "state"
)

// Move takes one pod to another node.
type Move struct {
	Namespace string    `json:"namespace"`
	Pod       string    `json:"pod"`
	UID       types.UID `json:"uid"`
	// Owner is the pod's ReplicaSet or StatefulSet; Workload is for people: "deployment/web".
	Owner    types.UID `json:"owner"`
	Workload string    `json:"workload"`
	From     string    `json:"from"`
	To       string    `json:"to"`
	// Stops is why the pod ends before its successor starts; "": the successor is Ready first.
	Stops string `json:"stops,omitempty"`
	// Manual is why only `rookery rebalance` makes this move; "": the leader does it by itself, too.
	Manual string `json:"manual,omitempty"`
	// Volumes are the replicated PersistentVolumes that go with the pod.
	Volumes []string `json:"volumes,omitempty"`
}

// Steers tells whether a pod that waits for a node takes the place of the one that this move has stopped.
func (m *Move) Steers(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOf(pod)
	return m.Stops != "" && owner != nil && owner.UID == m.Owner && (owner.Kind != "StatefulSet" || pod.Name == m.Pod)
}

// Active is the move that is under way.
type Active struct {
	Move
	// Asked: it is one of the [Request].
	Asked bool `json:"asked,omitempty"`
	// Generation is the workload's when the move began, and Had how many of its pods were on To.
	Generation int64 `json:"generation"`
	Had        int   `json:"had"`
	// Successor is the name of the pod that starts beside the old one; Created: it has been seen.
	Successor string `json:"successor,omitempty"`
	Created   bool   `json:"created,omitempty"`
	// Undo: the pod is a replacement that did not become Ready, and To is where the old one ran.
	Undo bool `json:"undo,omitempty"`
}

// Request is a plan that somebody has agreed to.
type Request struct {
	ID string `json:"id"`
	// Moves are those that have not begun, in order; Results those that have ended.
	Moves   []Move   `json:"moves,omitempty"`
	Results []Result `json:"results,omitempty"`
	// Accepted: a leader has seen it.
	Accepted bool `json:"accepted,omitempty"`
	// Cancelled: no further move begins, and the one under way is taken back unless its pod has ended.
	Cancelled bool `json:"cancelled,omitempty"`
}

// Outcome is how a move has ended.
type Outcome string

// The outcomes.
const (
	Moved   Outcome = "moved"
	Skipped Outcome = "skipped" // it was called off, or is no longer needed
	Failed  Outcome = "failed"
)

// Result is a move that has ended.
type Result struct {
	Move
	Outcome Outcome `json:"outcome"`
	Why     string  `json:"why,omitempty"` // unless it has moved
}

// State is what the leader, the scheduler and `rookery rebalance` share. It is written by compare-and-set.
type State struct {
	Active  *Active  `json:"active,omitempty"`
	Request *Request `json:"request,omitempty"` // the last one
	// Failures are the moves that have failed within the last hour. The leader does not try them again by itself.
	Failures []Result `json:"failures,omitempty"`
	// Left has, for each node, the ReplicaSets and StatefulSets whose pods were moved away from it. They do not go back
	// there to even out the nodes. It is dropped an hour after the last move, or when the nodes are no longer as Nodes says.
	Left  map[string][]types.UID `json:"left,omitempty"`
	Nodes string                 `json:"nodes,omitempty"`
	// Restored is set from the restore of a whole site until its pods are spread.
	Restored *Restored `json:"restored,omitempty"`
}

// Restored says that a node has all pods only because a site was restored there. They leave it without being asked to,
// also if that stops them or moves their volumes.
type Restored struct {
	Node string `json:"node"`
	// Nodes is how many the site had.
	Nodes int `json:"nodes"`
}

// Requested tells whether moves of the request are left, or under way.
func (s State) Requested() bool {
	return s.Request != nil && len(s.Request.Moves) > 0 || s.Active != nil && s.Active.Asked
}

// ReadState reads the ConfigMap, which may be nil. With an error the state is empty.
func ReadState(object *corev1.ConfigMap) (s State, err error) {
	if object == nil || object.Data[stateKey] == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(object.Data[stateKey]), &s); err != nil {
		return State{}, fmt.Errorf("ConfigMap %[1]s/%[2]s is damaged (`rookery -n %[1]s delete configmap %[2]s` is safe): %[3]w",
			StateNamespace, StateName, err)
	}
	return s, nil
}

// In returns a copy of the ConfigMap with this state in it; for nil, a new one.
func (s State) In(object *corev1.ConfigMap) *corev1.ConfigMap {
	data, err := json.Marshal(s)
	if err != nil {
		panic(err) // of plain fields, which is impossible
	}
	if object = object.DeepCopy(); object == nil {
		object = &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: StateNamespace, Name: StateName}}
	}
	object.Data = map[string]string{stateKey: string(data)}
	return object
}
