package plan

import (
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestALayerIsTornIfItsContainerKeepsEndingAfterAPowerLoss(t *testing.T) {
	now := time.Now()
	for name, row := range map[string]struct {
		stopped, resuming, torn bool
		since, ran              time.Duration
	}{
		"it keeps ending":          {since: 61 * time.Second, torn: true},
		"its first start":          {since: time.Hour, resuming: true},
		"its database may be late": {since: 30 * time.Second},
		"it has worked":            {since: time.Hour, ran: time.Hour},
		"an orderly reboot":        {since: 61 * time.Second, stopped: true},
	} {
		m := &Memory{Interrupted: row.stopped, Options: podoptions.Lifecycle{Restart: &podoptions.Restart{}}}
		SandboxReplaced(&v1.Pod{}, map[string]*Memory{"app": m}, nil, now, nil)
		m.Resuming, m.Resumed = row.resuming, now.Add(-row.since)
		m.Last = &v1.ContainerStateTerminated{StartedAt: metav1.NewTime(now.Add(-row.ran)), FinishedAt: metav1.NewTime(now)}
		if first, again := m.Torn(now), m.Torn(now); first != row.torn || again {
			t.Errorf("%s: torn is %v, and then %v", name, first, again)
		}
	}
}

func TestARenewedSandboxKeepsTheBackoff(t *testing.T) {
	pod := &v1.Pod{Spec: v1.PodSpec{Containers: []v1.Container{{Name: "vpn"}}}}
	m := &Memory{Ended: &v1.ContainerStateTerminated{ExitCode: 1}, Backoff: time.Minute, Options: podoptions.Lifecycle{Restart: &podoptions.Restart{}}}
	m.Fate, m.Attempts = Again, 5
	memory := map[string]*Memory{"vpn": m}
	SandboxRenewed(pod, memory, &runtime.Sandbox{Running: true}, time.Now(), nil)
	if Observe(Input{Pod: pod, Now: time.Now(), Memory: memory}, nil); m.Backoff != time.Minute || m.Attempts != 5 || m.Resuming {
		t.Errorf("it counts as interrupted: %+v", m)
	}
}
