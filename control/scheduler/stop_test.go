package scheduler

import (
	"context"
	"log/slog"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"
)

// noWarnings fails its test at one. Upstream logs errors and information, but no warnings.
type noWarnings struct {
	slog.Handler
	t *testing.T
}

func (noWarnings) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }

func (h noWarnings) Handle(_ context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn {
		h.t.Error(r.Message)
	}
	return nil
}

func TestATermEndsInTheMiddleOfACycle(t *testing.T) {
	client := fake.NewSimpleClientset(&corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "web", UID: "1"},
		Spec:       corev1.PodSpec{SchedulerName: corev1.DefaultSchedulerName},
	})
	ctx, end := context.WithCancel(t.Context())
	client.PrependReactor("patch", "pods", func(clienttesting.Action) (bool, runtime.Object, error) { // there is no node
		end()
		return false, nil, nil
	})
	log := slog.New(noWarnings{slog.DiscardHandler, t})
	if err := scheduleWith(ctx, client, &rest.Config{}, informers.NewSharedInformerFactory(client, 0), log); err != nil {
		t.Error(err)
	}
}
