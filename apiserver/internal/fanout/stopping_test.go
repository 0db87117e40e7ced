package fanout

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
)

// stopping is client-go's informer at its end: calls wait until its handler is through the last event.
type stopping struct {
	cache.SharedIndexInformer
	t       *testing.T
	handler cache.ResourceEventHandler
}

func (s stopping) IsStopped() bool {
	through := make(chan struct{})
	go func() { s.handler.OnAdd(&corev1.ConfigMap{}, false); close(through) }()
	select {
	case <-through:
	case <-time.After(20 * time.Second):
		s.t.Fatal("deadlock: the last event waits for the caller, and the caller for the last event")
	}
	return true
}

func TestAStoppingInformerRefusesAHandler(t *testing.T) {
	w := newWorld(t, true)
	i := w.informer.(*informer)
	first, err := i.AddEventHandler(cache.ResourceEventHandlerFuncs{})
	w.must(err)
	i.SharedIndexInformer = stopping{i.SharedIndexInformer, t, i}
	if _, err := i.AddEventHandler(cache.ResourceEventHandlerFuncs{}); err == nil {
		t.Error("a handler was added that will hear of no change")
	}
	w.must(i.RemoveEventHandler(first))
}
