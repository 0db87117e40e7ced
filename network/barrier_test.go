package network_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/network/balance"
)

// barrier tells when the rules are those of all Services that were put. It sends a marker after them: a headless
// Service, which has no rules. Events keep their order, so the sync that reads the marker leaves none of them behind.
type barrier struct{ sent, read, written atomic.Int64 }

// marker has a new name each time, so that no sync reads it because of an earlier event.
func (b *barrier) marker() *corev1.Service {
	n := b.sent.Add(1)
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "barrier", Name: strconv.FormatInt(n, 10), Generation: n},
		Spec:       corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone},
	}
}

// split is the controller's Split, which it calls for each Service that it reads.
func (b *barrier) split(svc *corev1.Service) *balance.Split {
	if svc.Namespace == "barrier" {
		b.read.Store(max(b.read.Load(), svc.Generation))
	}
	return splitOf(svc)
}

// logged is the ReplaceAttr of the controller's log, which tells of the end of a sync.
func (b *barrier) logged(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.MessageKey && a.Value.String() == "service rules are current" {
		b.written.Store(b.read.Load())
	}
	return a
}

func (b *barrier) wait(ctx context.Context) error {
	return await(ctx, "the service rules", func() (bool, error) { return b.written.Load() == b.sent.Load(), nil })
}

// cached waits until an informer has these versions of the objects. store is nil before the daemon's start.
func cached[T metav1.Object](ctx context.Context, store cache.Store, objects []T) error {
	if store == nil {
		return nil
	}
	return await(ctx, "the informer", func() (bool, error) {
		for _, o := range objects {
			if have, ok, err := store.Get(o); !ok || have.(T).GetResourceVersion() != o.GetResourceVersion() {
				return false, err
			}
		}
		return true, nil
	})
}

func await(ctx context.Context, what string, done func() (bool, error)) error {
	err := wait.PollUntilContextCancel(ctx, time.Millisecond, true, func(context.Context) (bool, error) { return done() })
	if err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}
