package faults

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/poll"
)

// A leader that is stopped early in its term, amid writes and a rollout, ends by itself and waits for no timeout.
func TestBusyLeaderStops(t *testing.T) {
	labtest.Soak(t) // the tests of shutdown in apiserver, direct and scheduler
	shared.Begin(t)
	shared.Scale(t, "h1", 3)
	fate := rand.New(rand.NewPCG(1, 0))
	var slowest time.Duration
	for range 40 {
		leader := shared.Leader(t)
		labtest.Shows(t, shared.Lab, patience, leader, "rookery -n hello rollout restart deployment/hello")
		slowest = max(slowest, stopAmidWrites(t, leader, time.Duration(fate.IntN(1000))*time.Millisecond))
		if err := shared.Start(t.Context(), leader); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("the slowest stop took %s", slowest.Round(time.Millisecond))
	shared.AllReady(t, patience)
	labtest.Shows(t, shared.Lab, patience, "h1", "rookery -n hello rollout status deployment/hello", "successfully rolled out")
	shared.Sh(t, "h1", "rookery -n hello delete configmaps -l test=stop --wait=false")
	shared.Agree(t)
}

// stopAmidWrites returns how long the daemon took. It does not use Lab.Terminate, which kills one that hangs.
func stopAmidWrites(t *testing.T, host string, after time.Duration) time.Duration {
	t.Helper()
	log := func() string {
		text, err := os.ReadFile(filepath.Join(shared.HostDir(host), "rookery.log"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	pid := func() int {
		daemons, err := shared.Daemons()
		if err != nil {
			t.Fatal(err)
		}
		return daemons[host]
	}
	daemon, logged := pid(), len(log())
	if daemon == 0 {
		t.Fatalf("%s has no daemon", host)
	}

	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	configMaps := shared.On(t, host).CoreV1().ConfigMaps("hello")
	writer.Go(func() {
		for backoff.Sleep(ctx, 10*time.Millisecond) {
			meta := metav1.ObjectMeta{GenerateName: "stop-", Labels: map[string]string{"test": "stop"}}
			_, _ = configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: meta}, metav1.CreateOptions{}) // the last ones fail
		}
	})
	time.Sleep(after)

	began := time.Now()
	if err := syscall.Kill(daemon, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, patience, "the end of "+host+"'s daemon", func() bool { return pid() == 0 })
	took := time.Since(began)
	for line := range strings.Lines(log()[logged:]) {
		if strings.Contains(line, "did not end in time") || strings.Contains(line, "has not ended in time") {
			t.Errorf("%s stopped after %s: %s", host, took, line)
		}
	}
	if err := shared.Kill(t.Context(), host); err != nil { // waits until the lab has seen the end
		t.Fatal(err)
	}
	return took
}
