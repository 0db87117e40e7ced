package podoptions

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
)

// OrderPrefix and a container's name are the annotation of a pod that has the container's last [Order], as JSON.
const OrderPrefix = "order.rookery.io/"

// StopTimeoutAnnotation of a pod has the seconds that replace its grace period when its controller deletes it.
const StopTimeoutAnnotation = "rookery.io/stop-timeout"

// AutoRemoveAnnotation of a pod, if it is "true", has its peer delete it when it has finished.
const AutoRemoveAnnotation = "rookery.io/auto-remove"

// Verb is what a user wants of a container, by Docker's name for it.
type Verb string

// The verbs. Stop, kill and pause hold until the next order. The others are carried out once.
const (
	VerbStart   Verb = "start"
	VerbRestart Verb = "restart"
	VerbStop    Verb = "stop"
	VerbKill    Verb = "kill" // a stop without a signal, a timeout or hooks
	VerbPause   Verb = "pause"
	VerbUnpause Verb = "unpause"
)

// Stops tells whether the verb keeps a container ended.
func (v Verb) Stops() bool { return v == VerbStop || v == VerbKill }

// Halts tells whether the verb keeps a container from running.
func (v Verb) Halts() bool { return v.Stops() || v == VerbPause }

// Starts tells whether the verb has a container run.
func (v Verb) Starts() bool { return v == VerbStart || v == VerbRestart || v == VerbUnpause }

// LeavesAs reports whether two verbs leave a container in the same state: stopped, paused or free to run.
func (v Verb) LeavesAs(other Verb) bool {
	return v.Stops() == other.Stops() && v.Halts() == other.Halts()
}

// Order has a peer act on one container in place. The zero value orders nothing.
type Order struct {
	// ID is any text that the container's previous order did not have. The peer repeats it in its [Report].
	ID   string `json:"id"`
	Verb Verb   `json:"verb"`
	// Timeout is the seconds between the stop signal and the kill; nil: the pod's grace period.
	Timeout *int64 `json:"timeout,omitempty"`
	// AfterDependencies has a start wait for [Lifecycle.DependsOn], as the first one did.
	AfterDependencies bool `json:"afterDependencies,omitempty"`
}

// maxTimeout is a year, which stands for Docker's "for ever".
const maxTimeout = 366 * 24 * 60 * 60

// Validate says what is wrong with the order, in the user's words.
func (o Order) Validate() error {
	switch {
	case !o.Verb.Halts() && !o.Verb.Starts():
		return fmt.Errorf("%q is no verb: write start, stop, restart, kill, pause or unpause", o.Verb)
	case o.ID == "" || len(o.ID) > 64:
		return errors.New("the id must have 1 to 64 characters")
	case o.Timeout != nil && (*o.Timeout < 0 || *o.Timeout > maxTimeout):
		return errors.New("the timeout must be between 0 seconds and a year")
	}
	return nil
}

// String is the value of the order's annotation.
func (o Order) String() string {
	text, _ := json.Marshal(o) // strings and numbers always encode
	return string(text)
}

// Patch returns the merge patch that gives the order to a container. It applies only to this version of the pod.
func (o Order) Patch(pod *v1.Pod, container string) []byte {
	text, _ := json.Marshal(map[string]any{"metadata": map[string]any{ // strings always encode
		"resourceVersion": pod.ResourceVersion, "annotations": map[string]string{OrderPrefix + container: o.String()},
	}})
	return text
}

// ParseOrder reads the value of an order's annotation.
func ParseOrder(text string) (o Order, _ error) {
	if err := decode(text, &o); err != nil {
		return Order{}, err
	}
	return o, o.Validate()
}

// OrderOf returns the last order of a container. An invalid one, of which the API has warned its writer, is none.
func OrderOf(pod *v1.Pod, container string) Order {
	if text, found := pod.Annotations[OrderPrefix+container]; found {
		if o, err := ParseOrder(text); err == nil {
			return o
		}
	}
	return Order{}
}

// Stopped tells whether a user has stopped a container of the pod, and none of them is to run. It goes by the orders,
// so it holds also while the pod's peer is away.
func Stopped(pod *v1.Pod) bool {
	stops := func(c v1.Container) bool { return OrderOf(pod, c.Name).Verb.Stops() }
	return slices.ContainsFunc(pod.Spec.Containers, stops) &&
		!slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool { return !stops(c) && !StateOf(pod, c.Name).Stays })
}
