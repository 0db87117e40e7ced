package deploy

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/execwire"
)

// The pod's status says only after 20 s that the container has ended.
func TestALateStatusDoesNotCutOffTheOutputOfRun(t *testing.T) {
	for failure, want := range map[error]bool{errors.New("the container is not running"): false, execwire.ErrBroken: true} {
		synctest.Test(t, func(t *testing.T) {
			running := v1.ContainerStatus{Name: "a", State: v1.ContainerState{Running: &v1.ContainerStateRunning{}}}
			pod := &v1.Pod{Namespace: "app", Name: "a", Status: v1.PodStatus{ContainerStatuses: []v1.ContainerStatus{running}}}
			api := fake.NewSimpleClientset(pod)
			defer time.AfterFunc(20*time.Second, func() {
				if err := api.Tracker().Update(v1.SchemeGroupVersion.WithResource("pods"), &v1.Pod{ObjectMeta: pod.ObjectMeta}, "app"); err != nil {
					t.Error(err)
				}
			}).Stop()
			p := &Project{Namespace: "app", api: api}
			if got := p.needsInput(t.Context(), container.Of(pod, "a"), failure); got != want {
				t.Errorf("after %q it needs input: %t", failure, got)
			}
		})
	}
}
