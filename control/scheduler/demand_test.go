package scheduler

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

func podOn(name, node string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: name}, Spec: corev1.PodSpec{NodeName: node}}
}

func TestRunsWhilePodsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stopping = 2 * time.Second
		d := newDemand()
		var running atomic.Int32
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			ended <- d.serve(ctx, func(ctx context.Context) error {
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				time.Sleep(stopping)
				return nil
			})
		}()
		after := func(pause time.Duration, want int32, when string) {
			t.Helper()
			time.Sleep(pause)
			synctest.Wait()
			if got := running.Load(); got != want {
				t.Errorf("%s: %d run, want %d", when, got, want)
			}
		}
		after(0, 1, "at the start of a term")
		after(linger+stopping, 0, "without pods")
		d.OnAdd(podOn("bound", "a"), false)
		after(0, 0, "with a pod that has its peer")
		d.OnAdd(podOn("one", ""), false)
		after(0, 1, "with a new pod")
		after(time.Hour, 1, "while it finds no place")
		d.OnUpdate(podOn("one", ""), podOn("one", "a"))
		after(linger+stopping/2, 1, "while it stops")
		d.OnAdd(podOn("two", ""), false)
		after(0, 1, "with a pod that comes just then")
		after(time.Hour, 1, "while that one waits")
		d.OnDelete(cache.DeletedFinalStateUnknown{Key: "n/two"})
		after(linger+stopping, 0, "when it is gone")
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestFailureEndsTheTerm(t *testing.T) {
	d, want := newDemand(), errors.New("cannot begin")
	d.OnAdd(podOn("one", ""), false)
	if err := d.serve(t.Context(), func(context.Context) error { return want }); !errors.Is(err, want) {
		t.Errorf("got %v", err)
	}
}
