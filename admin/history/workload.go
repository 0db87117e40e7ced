package history

import (
	"context"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/workloads"
)

// Workload is what a user has declared, and pods come and go for.
type Workload struct{ Kind, Namespace, Name string }

// Owners finds the workloads of pods. It may be used concurrently.
type Owners struct {
	// Job reads one. It is called once for each, to learn whether a CronJob has made it.
	Job func(ctx context.Context, namespace, name string) (metav1.Object, error)

	mu   sync.Mutex
	jobs map[types.UID]Workload
}

const (
	mostJobs = 512 // are remembered; then all are asked for again
	jobWait  = time.Second
)

// Of is the workload of a pod: its Deployment or CronJob, else its controller, else the pod itself.
func (o *Owners) Of(ctx context.Context, pod *v1.Pod) Workload {
	kind, name := workloads.Of(pod)
	if kind == "Job" {
		return o.ofJob(ctx, pod.Namespace, metav1.GetControllerOfNoCopy(pod))
	}
	return Workload{kind, pod.Namespace, name}
}

func (o *Owners) ofJob(ctx context.Context, namespace string, ref *metav1.OwnerReference) Workload {
	o.mu.Lock()
	w, known := o.jobs[ref.UID]
	o.mu.Unlock()
	if known {
		return w
	}
	w = Workload{"Job", namespace, ref.Name}
	ctx, cancel := context.WithTimeout(ctx, jobWait)
	defer cancel()
	job, err := o.Job(ctx, namespace, ref.Name)
	if err != nil {
		return w // it is deleted, or the API is busy: the Job's own name is true as well
	}
	if owner := metav1.GetControllerOfNoCopy(job); owner != nil && owner.Kind == "CronJob" {
		w = Workload{owner.Kind, namespace, owner.Name}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.jobs == nil || len(o.jobs) >= mostJobs {
		o.jobs = map[types.UID]Workload{}
	}
	o.jobs[ref.UID] = w
	return w
}
