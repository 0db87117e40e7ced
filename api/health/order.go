package health

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// OfOrder tells whether the order with this ID is carried out, or has been replaced. The error says why it will not be
// for now, or that its start has failed. The pod has to be newer than the order.
func OfOrder(pod *corev1.Pod, container, id string) (done bool, _ error) {
	order := podoptions.OrderOf(pod, container)
	if order.ID != id {
		return true, nil
	}
	return ofVerb(pod, container, order.Verb, podoptions.StateOf(pod, container).Pending == "")
}

// OfFirstStart is [OfOrder] for the first start of a container in a new pod.
func OfFirstStart(pod *corev1.Pod, container string) (done bool, _ error) {
	return ofVerb(pod, container, podoptions.VerbStart, podoptions.StateOf(pod, container).Status != "created")
}

func ofVerb(pod *corev1.Pod, container string, verb podoptions.Verb, obeyed bool) (done bool, _ error) {
	const stored = "the order is stored, but %s: see `rookery status`"
	reported, _ := reportedObstacle(pod, container)
	switch obstacle, start := Obstacle(pod), OfStart(pod, container); {
	case obeyed || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed:
		if message := StartError(pod, container); message != "" && verb.Starts() {
			return true, errors.New("it cannot start: " + message)
		}
		return true, nil
	case pod.Spec.NodeName == "" && verb.Halts():
		return true, nil
	case Silenced(pod):
		return false, fmt.Errorf(stored, "its peer "+pod.Spec.NodeName+" is unreachable")
	case verb.Starts() && start.Outlook == Stuck:
		return false, fmt.Errorf(stored, start.Why)
	case obstacle.Reason == Fenced, obstacle.Reason == Unschedulable && start.Outlook != OnItsWay,
		verb.Starts() && obstacle.Grade == Blocked && reported.Message == "": // its peer is of an earlier version
		return false, fmt.Errorf(stored, obstacle.Why)
	}
	return false, nil
}
