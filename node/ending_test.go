package node

import (
	"context"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/runtime/memory"
)

// slow is a program that takes as long to end, once it is asked to.
func slow(d time.Duration) func(context.Context, memory.Process) int {
	return func(ctx context.Context, p memory.Process) int {
		select {
		case <-ctx.Done():
			return 137
		case <-p.Stop:
		}
		select {
		case <-ctx.Done():
			return 137
		case <-time.After(d):
			return 0
		}
	}
}

// A pod that was deleted is Ready for as long as its probe says so: the last one of a Service is still sent
// visitors. It is not judged any more, by this daemon nor by the next.
func TestDeletedPodIsStillProbed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["web"] = slow(20 * time.Second)
		answers := map[string]int{"ready": 0, "alive": 0}
		w.exec = func(_ string, command []string) int {
			w.mu.Lock()
			defer w.mu.Unlock()
			return answers[command[0]]
		}
		w.create(`
metadata: {name: a}
spec:
  containers:
  - name: web
    image: localhost/hello:1
    readinessProbe: {exec: {command: [ready]}, periodSeconds: 1, failureThreshold: 1}
    livenessProbe: {exec: {command: [alive]}, periodSeconds: 1, failureThreshold: 1}
`)
		w.sleep(2 * time.Second)
		w.expect("a", "Running ready=True web:running")
		w.delete("a", 30)
		w.mu.Lock()
		answers["alive"] = 1
		w.mu.Unlock()
		w.sleep(3 * time.Second)
		w.expect("a", "Running ready=True web:running")
		w.stop()
		w.start()
		w.sleep(3 * time.Second)
		w.expect("a", "Running ready=True web:running")
		w.mu.Lock()
		answers["ready"] = 1
		w.mu.Unlock()
		w.sleep(2 * time.Second)
		w.expect("a", "Running ready=False web:running")
		w.sleep(20 * time.Second)
		if !w.gone("a") || strings.Contains(w.told(), "Liveness probe failed") {
			t.Errorf("gone: %t, events:\n%s", w.gone("a"), w.told())
		}
	})
}

// A pod that ends without having been deleted is in EndpointSlices that know of no end.
func TestPodPastItsDeadlineIsNotReady(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["web"] = slow(5 * time.Second)
		w.create("metadata: {name: a}\nspec: {activeDeadlineSeconds: 3, containers: [{name: web, image: 'localhost/hello:1'}]}")
		w.expect("a", "Running ready=True web:running")
		w.sleep(4 * time.Second)
		w.expect("a", "Running ready=False web:running")
	})
}

// The hook of a sidecar runs while the container stops that it serves; it stops after that.
func TestSidecarIsWarnedAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["web"] = slow(3 * time.Second)
		w.create(`
metadata: {name: a}
spec:
  initContainers:
  - name: proxy
    image: localhost/hello:1
    restartPolicy: Always
    lifecycle: {preStop: {exec: {command: [drain]}}}
  containers: [{name: web, image: 'localhost/hello:1'}]
`)
		w.clear()
		w.delete("a", 30)
		w.sleep(time.Second)
		if have := w.notes(); have != "exec proxy drain" {
			t.Errorf("while it stops:\n%s", have)
		}
		w.sleep(5 * time.Second)
		if have, want := w.notes(), "exec proxy drain\nend web 0\nend proxy 0"; have != want || !w.gone("a") {
			t.Errorf("have\n%s\nwant\n%s", have, want)
		}
	})
}

// Each condition says for which generation of the pod it is.
func TestConditionsNameTheirGeneration(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create("metadata: {name: a, generation: 3}\nspec: {restartPolicy: Never, containers: [{name: web, image: 'localhost/hello:1'}]}")
		pod := w.pod("a")
		for _, c := range pod.Status.Conditions {
			if c.ObservedGeneration != 3 {
				t.Errorf("%s is of generation %d", c.Type, c.ObservedGeneration)
			}
		}
	})
}

func TestAPodThatCannotMountEndsAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(`{metadata: {name: a}, spec: {containers: [{name: a, image: "localhost/hello:1", volumeMounts: [{name: m, mountPath: /m}]}],
  volumes: [{name: m, hostPath: {path: ` + w.dir + `/missing, type: Directory}}]}}`)
		w.sleep(70 * time.Second)
		w.delete("a", 30)
		w.sleep(2 * time.Second)
		if _, err := w.client.Tracker().Get(v1.SchemeGroupVersion.WithResource("pods"), "default", "a"); err == nil {
			t.Error("it is still there")
		}
	})
}
