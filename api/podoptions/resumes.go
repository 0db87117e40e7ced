package podoptions

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ResumesAnnotation is on a pod with options that takes over from one that lost its machine or was evicted. It has the
// exit codes of the containers that stay ended, by their names, as JSON.
const ResumesAnnotation = "rookery.io/resumes"

// Resume marks a new pod as one that takes over, in which these containers do not run again. A pod without options is
// left as it is.
func Resume(pod *v1.Pod, exited map[string]int32) {
	if _, has := pod.Annotations[Annotation]; !has {
		return
	}
	text := []byte("{}")
	if len(exited) > 0 {
		text, _ = json.Marshal(exited) // names and numbers always encode
	}
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, ResumesAnnotation, string(text))
}

// Resumes reads what [Resume] wrote.
func Resumes(pod *v1.Pod) (exited map[string]int32, resumes bool, err error) {
	text, resumes := pod.Annotations[ResumesAnnotation]
	if !resumes {
		return nil, false, nil
	}
	if err := json.Unmarshal([]byte(text), &exited); err != nil {
		return nil, true, fmt.Errorf("annotation %s: %w", ResumesAnnotation, err)
	}
	return exited, true, nil
}

// settledFailure is how long before its pod goes a container must have failed to stay so. A later failure may be the
// doing of the same drain or outage.
const settledFailure = time.Minute

// StayEnded has the exit codes of the containers that stay ended in the successor of a pod that goes at that time.
func StayEnded(pod *v1.Pod, at time.Time) map[string]int32 {
	exited := map[string]int32{}
	// One that has only just taken over may not have a status yet. What cannot be read is told by its peer.
	inherited, _, _ := Resumes(pod)
	maps.Copy(exited, inherited)
	for _, c := range pod.Spec.Containers {
		state := StateOf(pod, c.Name)
		if OrderOf(pod, c.Name).ID != "" {
			delete(exited, c.Name)
		}
		if state.Stays && state.Status == "exited" && (state.Stopped || state.ExitCode == 0 || at.Sub(state.Since) > settledFailure) {
			exited[c.Name] = int32(state.ExitCode)
		}
	}
	return exited
}

// LostCondition is on any pod that was deleted, and whose peer has been unreachable for longer than the pod tolerates.
// Unless it is fenced, it stays Terminating until that peer is back or removed. The leader sets it.
const LostCondition v1.PodConditionType = "rookery.io/lost"

// Lost tells whether a pod has [LostCondition]: there is no use in waiting for its end.
func Lost(pod *v1.Pod) bool {
	return pod.DeletionTimestamp != nil &&
		slices.ContainsFunc(pod.Status.Conditions, func(c v1.PodCondition) bool { return c.Type == LostCondition })
}
