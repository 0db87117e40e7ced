package orders

import (
	"context"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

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
	number, err := s.numberOf(ctx, pod)
	kind, name := workloads.Of(pod)
	switch label := replica.HaltedLabel(container, number); kind {
	case "Deployment":
		return inLabel(s.Client.AppsV1().Deployments(pod.Namespace), name, label), err
	case "DaemonSet":
		return inLabel(s.Client.AppsV1().DaemonSets(pod.Namespace), name, label), err
	case "Job":
		return inLabel(s.Client.BatchV1().Jobs(pod.Namespace), name, label), err
	}
	return inPod{}, err
}

// inPod is the wanted state of a container whose pod has no successors. Its order is all that is stored.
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

// numberOf returns the replica number of a pod, also of one that an earlier version created without a number.
func (s Server) numberOf(ctx context.Context, pod *v1.Pod) (int, error) {
	if n := replica.Number(pod); n != 0 {
		return n, nil
	}
	siblings, err := s.Client.CoreV1().Pods(pod.Namespace).List(ctx, metav1.ListOptions{LabelSelector: labels.Set(pod.Labels).String()})
	if err != nil {
		return 0, err
	}
	for _, r := range replica.Of(pointers.To(siblings.Items)) {
		if r.Pod.UID == pod.UID {
			return r.Number, nil
		}
	}
	return 1, nil
}
