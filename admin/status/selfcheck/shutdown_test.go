package selfcheck

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/configs"
)

func TestAShortShutdownDelayIsReported(t *testing.T) {
	for _, tt := range []struct {
		delay    time.Duration
		node     string
		grace    int64
		problems int
	}{
		{5 * time.Second, "h1", 60, 1},
		{5 * time.Second, "h1", 5, 0},
		{5 * time.Second, "h2", 60, 0},
		{0, "h1", 60, 0}, // without logind
		{configs.ShutdownDelay, "h1", 3600, 0},
	} {
		pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
		pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: tt.node, TerminationGracePeriodSeconds: &tt.grace}}
		if err := pods.Add(pod); err != nil {
			t.Fatal(err)
		}
		c := New(Config{Self: "h1", Pods: corelisters.NewPodLister(pods), ShutdownDelay: func() time.Duration { return tt.delay }})
		if got := c.shutdownDelay(); len(got) != tt.problems {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
