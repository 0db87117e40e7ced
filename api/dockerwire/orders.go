package dockerwire

import (
	"path"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// OrderPath is where an [OrderRequest] is posted. It takes the right to create that subresource.
func OrderPath(namespace, pod string, verb podoptions.Verb) string {
	return path.Join("/api/v1/namespaces", namespace, "pods", pod, string(verb))
}

// WorkloadOrderPath is [OrderPath] for the verbs start and restart of a Deployment, a DaemonSet or a Job whose containers need new
// pods. Of an [OrderRequest], only Timeout and UID count, which is the workload's.
func WorkloadOrderPath(namespace, kind, name string, verb podoptions.Verb) string {
	group := "apps"
	if kind == "Job" {
		group = "batch"
	}
	return path.Join("/apis", group, "v1/namespaces", namespace, strings.ToLower(kind)+"s", name, string(verb))
}

// OrderRequest has the details of a verb. All may be left out.
type OrderRequest struct {
	// Container may be empty if the pod has only one.
	Container string `json:"container,omitempty"`
	// UID is that of the pod, so that no later one of its name is meant.
	UID types.UID `json:"uid,omitempty"`
	// Timeout and AfterDependencies are those of a [podoptions.Order].
	Timeout           *int64 `json:"timeout,omitempty"`
	AfterDependencies bool   `json:"afterDependencies,omitempty"`
	// Signal is the name or number of the signal of kill; empty: SIGKILL.
	Signal string `json:"signal,omitempty"`
}

// OrderAnswer tells what has become of a verb; the pod's peer carries it out afterwards. One that the container's state
// forbids gets a Status with the code 409 instead.
type OrderAnswer struct {
	// Order is the ID of the order that was stored. It is empty for a signal, with Anew, and if nothing has changed.
	Order string `json:"order,omitempty"`
	// Unchanged says that the container was in that state already.
	Unchanged bool `json:"unchanged,omitempty"`
	// Anew says that the container starts in a new pod, under the same ID.
	Anew bool `json:"anew,omitempty"`
}
