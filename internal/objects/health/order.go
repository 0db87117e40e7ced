package health

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/podoptions"
)

// OfOrder tells whether the order with this ID is carried out, or has been replaced. The error says why it will not be
// for now, or that its start has failed. The pod has to be newer than the order.
func OfOrder(pod *corev1.Pod, container, id string) (done bool, _ error) {
	const stored = "the order is stored, but %s: see `rookery status`"
	order := podoptions.OrderOf(pod, container)
	switch obstacle := Obstacle(pod); {
	case order.ID != id:
		return true, nil
	case podoptions.StateOf(pod, container).Pending == "" || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed:
		if message := StartError(pod, container); message != "" && order.Verb.Starts() {
			return true, errors.New("it cannot start: " + message)
		}
		return true, nil
	case pod.Spec.NodeName == "" && order.Verb.Halts():
		return true, nil
	case Silenced(pod):
		return false, fmt.Errorf(stored, "its peer "+pod.Spec.NodeName+" is unreachable")
	case obstacle.Reason == Fenced, obstacle.Reason == Unschedulable, order.Verb.Starts() && obstacle.Grade == Blocked:
		return false, fmt.Errorf(stored, obstacle.Why)
	}
	return false, nil
}
