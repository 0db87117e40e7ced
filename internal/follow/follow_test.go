package follow

import (
	"context"
	"log/slog"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	source "k8s.io/client-go/tools/cache/testing"
)

func TestWatchOfAStoppedInformer(t *testing.T) {
	informer := cache.NewSharedIndexInformer(source.NewFakeControllerSource(), &v1.Pod{}, 0, nil)
	ended, end := context.WithCancel(t.Context())
	end()
	informer.RunWithContext(ended)
	handlers := Handlers{informer: Each(func(any) {})}
	if _, err := Watch(ended, slog.Default(), handlers); err != nil {
		t.Errorf("a stop during the start is an error: %v", err)
	}
	if _, err := Watch(t.Context(), slog.Default(), handlers); err == nil {
		t.Error("an informer that has ended alone is no error")
	}
}
