package orders

import (
	"context"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// store changes the wanted state of a container, and then gives its pod the order. The first write decides: if the
// second is lost, the leader repeats it. changes reports whether the order changes what the pod does now.
func (s Server) store(ctx context.Context, pod *v1.Pod, container string, order podoptions.Order,
	changes bool) (none dockerwire.OrderAnswer, _ error) {
	wanted, err := s.wantedStateOf(ctx, pod, container)
	if err != nil {
		return none, err
	}
	stored, err := wanted.agrees(ctx, order.Verb)
	if err == nil && !stored {
		err = wanted.set(ctx, order.Verb)
	}
	// If only the wanted state differed, another order may be on its way to the pod. This one has to replace it.
	if err != nil || !changes && (stored || podutil.IsPodTerminal(pod)) {
		return dockerwire.OrderAnswer{Unchanged: true}, err
	}
	given, err := s.give(ctx, pod, container, order, wanted)
	if given && changes {
		return dockerwire.OrderAnswer{Order: order.ID}, err
	}
	return dockerwire.OrderAnswer{Unchanged: !changes}, err
}

// give writes an order into a pod, unless a later order has changed the wanted state again. The write requires the
// version of the pod that was read before the wanted state, so concurrent orders cannot overtake each other.
func (s Server) give(ctx context.Context, pod *v1.Pod, container string, order podoptions.Order,
	wanted wantedState) (given bool, err error) {
	pods, name, uid := s.Client.CoreV1().Pods(pod.Namespace), pod.Name, pod.UID
	outdated := false
	// The pod's peer writes its status several times while a container starts or stops.
	err = retry.RetryOnConflict(wait.Backoff{Steps: 20, Duration: 5 * time.Millisecond, Jitter: 1}, func() (err error) {
		if outdated {
			if pod, err = pods.Get(ctx, name, metav1.GetOptions{}); err != nil {
				return err
			} else if pod.UID != uid {
				return apierrors.NewNotFound(v1.Resource("pods"), name)
			}
			if current, err := wanted.agrees(ctx, order.Verb); !current {
				return err
			}
		}
		_, err = pods.Patch(ctx, name, types.MergePatchType, order.Patch(pod, container), patchOptions())
		given, outdated = err == nil, true
		return err
	})
	return given, err
}
