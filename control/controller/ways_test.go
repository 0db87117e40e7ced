package controller

import (
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/test/loss"
)

// evictedAfter plays a way of going to node health, in steps of 100 ms, and returns when a pod with the default
// toleration is evicted; 0: never. A machine that announces its end is played without the hand-over, which may fail.
func evictedAfter(t *testing.T, way loss.Way) time.Duration {
	// Gossip takes the first to lose a peer, Raft the second to elect a leader, and the machine the third to stop.
	const noticed, elected, stopping = 2 * time.Second, 3 * time.Second, 4 * time.Second
	pod := &corev1.Pod{Spec: corev1.PodSpec{Tolerations: []corev1.Toleration{
		{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: ptr.To[int64](300)},
		{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: ptr.To[int64](5)},
	}}}
	node, began, gone := testNode(t, "b ready=True"), time.Unix(1000, 0), time.Duration(0)
	led := tenure{began: began.Add(-time.Hour), settle: Config{}.withDefaults().Settle}
	if way.Leader || way.Sign == loss.Unmet {
		led.began = began.Add(elected)
	}
	if way.Sign == loss.Announced {
		node, gone = testNode(t, "b ready=False"), stopping
	}
	for at := max(led.began.Sub(began), 0); at < time.Minute; at += 100 * time.Millisecond {
		b := Member{Liveness: Alive}
		switch {
		case way.Back > 0 && !way.Moves && at >= gone+way.Back+noticed:
			node.Status.Conditions = testNode(t, "b ready=True").Status.Conditions
		case way.Sign == loss.Unmet:
			b.Liveness = Unknown
		case at >= gone+noticed:
			b.Liveness = Dead
		}
		members := map[string]Member{"a": {Liveness: Alive}, "b": b, "c": {Liveness: Alive}}
		v := decide([]*corev1.Node{node}, members, led, began.Add(at))["b"]
		if v.conditions != nil {
			node.Status.Conditions = v.conditions
		}
		if v.retaint {
			node.Spec.Taints = v.taints
		}
		if when, ever := evictedAt(pod, node); ever && !began.Add(at).Before(when.Add(evictLate)) {
			return at
		}
	}
	return 0
}

// Each way of going has its pods evicted before their lease is over, so that nothing waits for more than that; a
// machine that is back within moments keeps them. The design shows the same table.
func TestWaysOfGoing(t *testing.T) {
	design, err := os.ReadFile("../../docs/design/failure.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, way := range loss.Ways() {
		t.Run(way.Name, func(t *testing.T) {
			if after := evictedAfter(t, way); way.Moves != (after > 0) || after > 13*time.Second {
				t.Errorf("pods are evicted after %s (0: never); they should move: %t", after, way.Moves)
			}
			if !strings.Contains(string(design), way.Row()+"\n") {
				t.Errorf("docs/design/failure.md lacks the row\n%s", way.Row())
			}
		})
	}
}
