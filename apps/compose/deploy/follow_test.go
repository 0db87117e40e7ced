package deploy

import (
	"testing"

	v1 "k8s.io/api/core/v1"
)

// The log of a run is opened once, so that must not happen before it starts.
func TestAContainerIsFollowedOnceItHasStarted(t *testing.T) {
	ended := func(id string) v1.ContainerState {
		return v1.ContainerState{Terminated: &v1.ContainerStateTerminated{ContainerID: id, ExitCode: 1}}
	}
	waiting := v1.ContainerState{Waiting: &v1.ContainerStateWaiting{Reason: "ContainerCreating"}}
	for name, each := range map[string]struct {
		state, last v1.ContainerState
		want        string
	}{
		"created":                 {state: waiting},
		"created after a crash":   {state: ended("podman://old"), want: "old"},
		"created after a backoff": {waiting, ended("podman://old"), "old"},
		"running":                 {v1.ContainerState{Running: &v1.ContainerStateRunning{}}, ended("podman://old"), "new"},
		"ended":                   {ended("podman://new"), ended("podman://old"), "new"},
		"lost":                    {state: ended(""), want: "new"},
	} {
		c := Container{Container: "app"}
		c.readPod(&v1.Pod{Status: v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{
			{Name: "app", ContainerID: "podman://new", State: each.state, LastTerminationState: each.last},
		}}})
		if got := c.run; got != each.want {
			t.Errorf("%s: got %q, want %q", name, got, each.want)
		}
	}
}
