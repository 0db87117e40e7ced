// Package eventlimit bounds the Events of a cluster. Every peer has all of them in its memory, and a busy hour would
// leave tens of thousands. The leader runs it; their expiry after an hour is left to the store.
package eventlimit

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
	"github.com/rundigitalplatform/rookery/raftstore/wake"
)

const (
	// leastBytes are some 1,500 Events. A large cluster may have podBytes for each pod: twice those of its start.
	leastBytes, podBytes = 1 << 20, 8 << 10
	// pause is the time between two counts, while Events change.
	pause = 10 * time.Second
	// batch is how many are deleted in one transaction.
	batch = 256
)

// Limiter deletes the Events that are too many.
type Limiter struct {
	Store raftstore.Store
	// Events and Pods are what their keys begin with.
	Events, Pods string
	Log          *slog.Logger
}

// Run blocks until ctx ends. It does nothing while no Event changes.
func (l Limiter) Run(ctx context.Context) error {
	return wake.On(ctx, l.Store, []string{l.Events}, func(ctx context.Context, changed <-chan struct{}) error {
		for ; ctx.Err() == nil; backoff.Sleep(ctx, pause) {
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

func (l Limiter) trim(ctx context.Context) error {
	stored, err := l.Store.List(l.Events, "", 0, 0)
	if err != nil {
		return fmt.Errorf("list events: %w", err)
	}
	pods, err := l.Store.List(l.Pods, "", 0, 1)
	if err != nil {
		return fmt.Errorf("count pods: %w", err)
	}
	limit := max(leastBytes, podBytes*pods.Total)
	if size(stored.KVs) <= limit {
		return nil
	}
	// Well below the limit, so that not every further Event costs a deletion.
	for some := range slices.Chunk(surplus(stored.KVs, limit*3/4, isWarning), batch) {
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
