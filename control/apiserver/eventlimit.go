package apiserver

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// leastEventBytes are some 1,500 Events. A large cluster may have eventBytesPerPod for each pod: twice those of its start.
	leastEventBytes, eventBytesPerPod = 1 << 20, 8 << 10
	// eventTrimPause is the time between two counts, while Events change.
	eventTrimPause = 10 * time.Second
	// eventTrimBatch is how many are deleted in one transaction.
	eventTrimBatch = 256
)

// eventLimiter runs on the leader, and deletes the Events that are too many. Every peer has all Events in memory, and a
// busy hour would leave tens of thousands. The store expires them after an hour.
type eventLimiter struct {
	Store raftstore.Store
	// Events and Pods are what their keys begin with.
	Events, Pods string
	Log          *slog.Logger
}

// Run blocks until ctx ends. It does nothing while no Event changes.
func (l eventLimiter) Run(ctx context.Context) error {
	return raftstore.OnChange(ctx, l.Store, []string{l.Events}, func(ctx context.Context, changed <-chan struct{}) error {
		for ; ctx.Err() == nil; backoff.Sleep(ctx, eventTrimPause) {
			if err := l.trim(ctx); err != nil && ctx.Err() == nil {
				l.Log.Warn("could not delete the oldest events, trying again", "err", err)
				continue
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		return nil
	})
}

func (l eventLimiter) trim(ctx context.Context) error {
	stored, err := l.Store.List(l.Events, "", 0, 0)
	if err != nil {
		return fmt.Errorf("list events: %w", err)
	}
	pods, err := l.Store.List(l.Pods, "", 0, 1)
	if err != nil {
		return fmt.Errorf("count pods: %w", err)
	}
	limit := max(leastEventBytes, eventBytesPerPod*pods.Total)
	if eventSize(stored.KVs) <= limit {
		return nil
	}
	// Well below the limit, so that not every further Event costs a deletion.
	for some := range slices.Chunk(surplusEvents(stored.KVs, limit*3/4, isWarning), eventTrimBatch) {
		var txn raftstore.Txn
		for _, kv := range some {
			txn = append(txn, raftstore.Op{Key: kv.Key, If: raftstore.Any, Kind: raftstore.Delete})
		}
		if _, err := l.Store.Txn(ctx, txn); err != nil {
			return err
		}
	}
	return nil
}

func isWarning(kv *raftstore.KV) bool {
	var event corev1.Event
	_, _, err := scheme.Codecs.UniversalDeserializer().Decode(kv.Value, nil, &event)
	return err == nil && event.Type == corev1.EventTypeWarning
}
