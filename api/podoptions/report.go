package podoptions

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
)

const reportPrefix = "report.rookery.io/"

// ReportCondition is the type of the pod condition whose message is a container's [Report], as JSON. There is none
// while that is the zero value.
func ReportCondition(container string) v1.PodConditionType {
	return v1.PodConditionType(reportPrefix + container)
}

// Report is what a peer tells of a container's orders, hooks and obstacles.
type Report struct {
	// Order is the ID of the last order, once it is carried out.
	Order string `json:"order,omitempty"`
	// Restarts is the restart count up to the run that the order has found or begun. See [Crashes].
	Restarts int `json:"restarts,omitempty"`
	// Paused says that the container is frozen, or is not started because it would be.
	Paused bool `json:"paused,omitempty"`
	// PostStart is of the present run, and PreStop of the last order.
	PostStart HookResult `json:"postStart,omitzero"`
	PreStop   HookResult `json:"preStop,omitzero"`
	// Obstacle is why it does not run although it should.
	Obstacle Obstacle `json:"obstacle,omitzero"`
}

// Obstacle is why a peer has not started a container. The zero value: it has met none.
type Obstacle struct {
	// Reason is one of the constants, or Kubernetes' reason for a waiting container. It is empty if nothing has failed.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message"`
	// Since is by the peer's clock.
	Since time.Time `json:"since"`
	// Blocked says that the peer expects no success from its next tries.
	Blocked bool `json:"blocked,omitempty"`
	// Order is the ID of the container's order at the time. The peer tries afresh for each.
	Order string `json:"order,omitempty"`
}

// The reasons of an [Obstacle] that concerns the whole pod.
const (
	FailedMount   = "FailedMount"
	FailedSandbox = "FailedCreatePodSandBox"
	FailedNetwork = "FailedNetwork"
)

// HookResult is how the hooks of one kind have ended. The zero value: in silence, or they have not run.
type HookResult struct {
	// ExitCode is that of the hook that failed. Error says why one could not be run.
	ExitCode int    `json:"exitCode,omitempty"`
	Error    string `json:"error,omitempty"`
	// Output is the start of what they have written.
	Output string `json:"output,omitempty"`
}

// Err is nil unless a hook has failed. Its text follows the name of a service.
func (h HookResult) Err() error {
	switch output := strings.TrimSpace(h.Output); {
	case h.Error != "":
		return fmt.Errorf("hook could not be run: %s", h.Error)
	case h.ExitCode != 0 && output != "":
		return fmt.Errorf("hook exited with status %d: %s", h.ExitCode, output)
	case h.ExitCode != 0:
		return fmt.Errorf("hook exited with status %d", h.ExitCode)
	}
	return nil
}

// String is the message of the report's condition.
func (r Report) String() string {
	text, _ := json.Marshal(r) // strings, numbers and times of this era always encode
	return string(text)
}

// ReportOf returns the report on a container; the zero value if its peer has made none.
func ReportOf(pod *v1.Pod, container string) (r Report) {
	for _, c := range pod.Status.Conditions {
		if c.Type == ReportCondition(container) && json.Unmarshal([]byte(c.Message), &r) != nil {
			return Report{} // somebody else has written it, and the peer will again
		}
	}
	return r
}

// Crashes is the restart count of a container since its last order, so without the starts that users have asked for.
func Crashes(pod *v1.Pod, status v1.ContainerStatus) int {
	return max(0, int(status.RestartCount)-ReportOf(pod, status.Name).Restarts)
}
