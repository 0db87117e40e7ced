package orders

import (
	"context"
	"slices"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/internal/pointers"
)

// wantedState is where it is stored whether one container should run.
type wantedState interface {
	// agrees reports whether the stored state is the one that an order with this verb asks for.
	agrees(context.Context, podoptions.Verb) (bool, error)
	// set stores that state.
	set(context.Context, podoptions.Verb) error
}

// wantedStateOf returns the wanted state of a pod's container.
func (s Server) wantedStateOf(ctx context.Context, pod *v1.Pod, container string) (wantedState, error) {
	if pod.Annotations[podoptions.Annotation] == "" {
		return inPod{}, nil
	}
	r, err := s.replicaOf(ctx, pod)
	if err != nil || r.Outgoing { // the label belongs to the pod that replaces it
		return inPod{}, err
	}
	kind, name := workloads.Of(pod)
	switch label := replica.HaltedLabel(container, r.Number); kind {
	case "Deployment":
		return inLabel(s.Client.AppsV1().Deployments(pod.Namespace), name, label), nil
	case "DaemonSet":
		return inLabel(s.Client.AppsV1().DaemonSets(pod.Namespace), name, label), nil
	case "Job":
		return inLabel(s.Client.BatchV1().Jobs(pod.Namespace), name, label), nil
	}
	return inPod{}, nil
}

// inPod is the wanted state of a container whose pod has no workload, or already has a successor. Its order is all that is stored.
type inPod struct{}

func (inPod) agrees(context.Context, podoptions.Verb) (bool, error) { return true, nil }
func (inPod) set(context.Context, podoptions.Verb) error            { return nil }

type workloadClient[T metav1.Object] interface {
	Get(context.Context, string, metav1.GetOptions) (T, error)
	Patch(context.Context, string, types.PatchType, []byte, metav1.PatchOptions, ...string) (T, error)
}

// haltedLabel is the wanted state in a [replica.HaltedLabel]. A workload that was deleted agrees with every order.
type haltedLabel[T metav1.Object] struct {
	client          workloadClient[T]
	workload, label string
}

func inLabel[T metav1.Object](client workloadClient[T], workload, label string) haltedLabel[T] {
	return haltedLabel[T]{client, workload, label}
}

func (h haltedLabel[T]) agrees(ctx context.Context, verb podoptions.Verb) (bool, error) {
	workload, err := h.client.Get(ctx, h.workload, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	return err == nil && verb.LeavesAs(podoptions.Verb(workload.GetLabels()[h.label])), err
}

func (h haltedLabel[T]) set(ctx context.Context, verb podoptions.Verb) error {
	var value any
	if verb.Halts() {
		value = verb
	}
	change := patch{}.with(value, "metadata", "labels", h.label)
	_, err := h.client.Patch(ctx, h.workload, types.MergePatchType, change.json(), patchOptions())
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// replicaOf returns the place of a pod among the pods of its workload.
func (s Server) replicaOf(ctx context.Context, pod *v1.Pod) (replica.Replica, error) {
	options := metav1.ListOptions{ResourceVersion: "0"} // this peer has just read the pod, so its copy is as new as that
	if service, has := pod.Labels[compose.ServiceLabel]; has {
		options.LabelSelector = compose.ServiceLabel + "=" + service
	}
	list, err := s.Client.CoreV1().Pods(pod.Namespace).List(ctx, options)
	if err != nil {
		return replica.Replica{}, err
	}
	kind, name := workloads.Of(pod)
	siblings := slices.DeleteFunc(pointers.To(list.Items), func(other *v1.Pod) bool {
		otherKind, otherName := workloads.Of(other)
		return otherKind != kind || otherName != name
	})
	for _, r := range replica.Of(siblings) {
		if r.Pod.UID == pod.UID {
			return r, nil
		}
	}
	return replica.Replica{Pod: pod, Number: max(replica.Number(pod), 1)}, nil
}
