package apiserver_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestAFloodOfEventsIsBounded(t *testing.T) {
	p := start(t, raftstore.NewMemory())
	record := func(namespace, name, kind string) {
		_, err := p.admin.CoreV1().Events(namespace).Create(t.Context(), &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{Name: name}, InvolvedObject: corev1.ObjectReference{Namespace: namespace},
			Type: kind, Message: strings.Repeat("x", 20_000),
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
	}
	record("kube-system", "elsewhere", corev1.EventTypeNormal)
	record("default", "warning", corev1.EventTypeWarning)
	for i := range 100 {
		record("default", fmt.Sprint("flood-", i), corev1.EventTypeNormal)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.LimitEvents(ctx) }()
	poll.NoError(t, patience, func() error {
		list, err := p.admin.CoreV1().Events("").List(ctx, metav1.ListOptions{})
		left := map[string]bool{}
		for _, e := range list.Items {
			left[e.Name] = true
		}
		if err != nil || len(left) < 30 || len(left) > 50 || !left["elsewhere"] || !left["warning"] || !left["flood-99"] {
			return fmt.Errorf("left are %v: %v", left, err)
		}
		return nil
	})
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
