package compose

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// After an eviction, a service that has done its work does not run again, and one that serves does, with its hook.
func TestEvictedServicesResume(t *testing.T) {
	t.Parallel()
	p := newProject(t, "resume", map[string]string{"compose.yaml": `
services:
  seed:
    image: localhost/busybox:1
    command: "true"
  web:
    image: localhost/busybox:1
    command: sleep 600
    user: "1000"
    stop_grace_period: 1s
    depends_on: [seed]
    post_start: [{command: [sh, -c, 'echo $$WORD $$(id -u) >hooked'], user: "0", working_dir: /, environment: [WORD=as]}]
    healthcheck: {test: test -s /hooked, interval: 1h, start_period: 1h, start_interval: 1s}
`})
	p.must("up", "-d")
	pods := cluster.On(t, "h1").CoreV1().Pods(p.name)
	settled := func(resumed bool) (seed, web *v1.Pod) {
		t.Helper()
		poll.Until(t, labtest.Patience, "seed is done and web is healthy", func() bool {
			list, err := pods.List(t.Context(), metav1.ListOptions{})
			if err != nil {
				return false
			}
			seed, web = nil, nil
			for _, pod := range list.Items {
				switch _, resumes := pod.Annotations[podoptions.ResumesAnnotation]; {
				case resumes != resumed:
				case podoptions.Done(&pod):
					seed = &pod
				case podoptions.StateOf(&pod, "web").Health == "healthy":
					web = &pod
				}
			}
			return seed != nil && web != nil
		})
		return seed, web
	}
	seed, web := settled(false)
	for _, pod := range []*v1.Pod{seed, web} {
		if err := pods.EvictV1(t.Context(), &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod.Name}}); err != nil {
			t.Fatal(err)
		}
	}
	seed, web = settled(true)
	if id := seed.Status.ContainerStatuses[0].ContainerID; id != "" {
		t.Errorf("seed has run again, as %s", id)
	}
	contains(t, cluster.Must(t, "h1", "rookery", "-n", p.name, "exec", web.Name, "--", "cat", "/hooked"), "as 0")
}
