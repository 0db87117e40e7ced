package baddays

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// flood is something that many do again and again.
type flood struct {
	atOnce int
	once   func(context.Context)
}

// endure has floods run against the leader for a while. It has to go on leading, to lose no peer, and to take an administrator's
// writes. By how many MB its own memory has grown at most is returned.
func endure(t *testing.T, leader string, floods ...flood) (grown int64) {
	t.Helper()
	long := 40 * time.Second
	if testing.Short() {
		long = 3 * time.Second
	}
	daemons, err := shared.Daemons()
	must(t, err)
	before, err := lab.UsageOf(daemons[leader])
	must(t, err)
	was, err := shared.Status(t.Context(), leader)
	must(t, err)
	logged := len(read(t, leader, "rookery.log"))

	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), long)
	defer cancel()
	var times atomic.Int64
	for _, f := range floods {
		for range f.atOnce {
			all.Go(func() {
				for ; ctx.Err() == nil; times.Add(1) {
					f.once(ctx)
				}
			})
		}
	}
	var slowest time.Duration
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		_, err := shared.On(t, leader).CoreV1().Namespaces().Patch(t.Context(), "default", types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"labels":{"n":"%d"}}}`, n), metav1.PatchOptions{})
		must(t, err)
		now, err := lab.UsageOf(daemons[leader])
		must(t, err)
		slowest, grown = max(slowest, time.Since(began)), max(grown, (now.Anonymous-before.Anonymous)>>20)
		time.Sleep(200 * time.Millisecond)
	}
	log := read(t, leader, "rookery.log")[logged:]
	t.Logf("%d times in %s; the slowest write beside that took %s; memory grew by %d MB, the log by %d bytes", times.Load(), long, slowest.Round(time.Millisecond), grown, len(log))
	if is, err := shared.Status(t.Context(), leader); err != nil || is.Term != was.Term || strings.Contains(log, "peer is gone") || len(log) > 100<<10 {
		t.Errorf("the term was %d, and is %d (%v); the log has:\n%.3000s", was.Term, is.Term, err, log)
	}
	return grown
}

// An administrator's script writes, lists and makes events as fast as it can, beside a pod that crashes and a peer on a slow line.
func TestRunawayClient(t *testing.T) {
	labtest.Soak(t) // apiserver.TestOverload
	shared.Begin(t)
	healthy(t)
	leader, slow := shared.Leader(t), shared.Follower(t)
	shared.Sh(t, leader, "rookery create namespace storm")
	shared.Sh(t, leader, "rookery -n storm create deployment crashes --image localhost/busybox:1 --replicas 3 -- false")
	shared.Sh(t, leader, "rookery -n storm create configmap busy")
	client, err := shared.APIOn(leader)
	must(t, err)
	core := client.CoreV1().RESTClient()
	var n atomic.Int64
	must(t, shared.Throttle(t.Context(), slow, 2000, 50*time.Millisecond))
	endure(t, leader,
		flood{300, func(ctx context.Context) {
			core.Put().Namespace("storm").Resource("configmaps").Name("busy").MaxRetries(0).
				Body(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "busy"}, Data: map[string]string{"n": fmt.Sprintf("%2000d", n.Add(1))}}).Do(ctx)
		}},
		flood{300, func(ctx context.Context) { core.Get().Resource("pods").MaxRetries(0).Do(ctx) }},
		flood{300, func(ctx context.Context) {
			core.Post().Namespace("storm").Resource("events").MaxRetries(0).
				Body(&corev1.Event{ObjectMeta: metav1.ObjectMeta{GenerateName: "storm-"}, InvolvedObject: corev1.ObjectReference{Namespace: "storm"}}).Do(ctx)
		}})
	status := shared.Sh(t, leader, "rookery status")
	t.Log(status)
	has(t, status, "is overloaded", `"admin" at 127.0.0.1`)
	has(t, shared.Sh(t, leader, "rookery get --raw /metrics"), `rookery_api_refused_total{reason="events"}`, `rookery_raft_peer_lag_entries{peer="`+slow)
	each(t, shared.Unthrottle, slow)
	shared.Sh(t, leader, "rookery delete namespace storm")
	healthy(t)
}
