package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/runtime/memory"
)

// see sets what the machine has of a signal's resource.
func (w *world) see(s eviction.Signal, available, capacity int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen == nil {
		w.seen = eviction.Observations{}
	}
	w.seen[s] = eviction.Observation{Available: available, Capacity: capacity}
}

// conditions of the Node that are true.
func (w *world) conditions() string {
	w.t.Helper()
	node, err := w.client.CoreV1().Nodes().Get(context.Background(), "p1", metav1.GetOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	var out []string
	for _, c := range node.Status.Conditions {
		if c.Status == v1.ConditionTrue {
			out = append(out, fmt.Sprintf("%s(%s)", c.Type, c.Reason))
		}
	}
	return strings.Join(out, " ")
}

// fate is how a pod ended that was not left to end by itself.
func (w *world) fate(name string) string {
	w.t.Helper()
	s := w.pod(name).Status
	out := fmt.Sprintf("%s %s: %s", s.Phase, s.Reason, s.Message)
	for _, c := range s.Conditions {
		if c.Type == v1.DisruptionTarget {
			out += fmt.Sprintf("(%s %s)", c.Status, c.Reason)
		}
	}
	return out
}

func (w *world) told() string {
	w.t.Helper()
	list, err := w.client.CoreV1().Events("").List(context.Background(), metav1.ListOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	var out []string
	for _, e := range list.Items {
		out = append(out, fmt.Sprintf("%s/%s %s %s: %s", e.InvolvedObject.Kind, e.InvolvedObject.Name, e.Type, e.Reason, e.Message))
	}
	return strings.Join(out, "\n")
}

const (
	modest = `
metadata: {name: modest}
spec: {containers: [{name: modest, image: "localhost/hello:1", resources: {requests: {memory: 64Mi}}}]}
`
	greedy = `
metadata: {name: greedy}
spec: {containers: [{name: busy, image: "localhost/hello:1"}], volumes: [{name: v, emptyDir: {}}]}
`
	critical = `
metadata: {name: critical}
spec: {priority: 2000001000, containers: [{name: critical, image: "localhost/hello:1"}]}
`
	lateComer = `
metadata: {name: late}
spec: {containers: [{name: late, image: "localhost/hello:1"}]}
`
)

// use sets the memory of containers, by name.
func (w *world) use(memory map[string]int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used = memory
}

// A container that leaks is restarted in place, each time at once. Its neighbours stay, and new pods start.
func TestLeakingContainerIsRestartedInPlace(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(modest)
		w.create(greedy)
		w.create(critical)
		w.use(map[string]int64{"critical": 500 << 20})
		w.see(eviction.MemoryAvailable, 99<<20, 1<<30)
		w.sleep(time.Minute)
		w.expect("greedy", "Running ready=True busy:running")
		if have := w.conditions(); have != "MemoryPressure(KubeletHasInsufficientMemory) Ready(KubeletReady)" {
			t.Errorf("conditions: %s", have)
		}
		for i := 1; i <= 4; i++ {
			w.use(map[string]int64{"critical": 500 << 20, "busy": 300 << 20})
			w.alarm()
			w.settle()
			w.use(map[string]int64{"critical": 500 << 20})
			w.sleep(3 * time.Second)
			w.expect("greedy", fmt.Sprintf("Running ready=True busy:running*%d", i))
		}
		w.create(lateComer)
		for _, name := range []string{"modest", "critical", "late"} {
			w.expect(name, "Running ready=True "+name+":running")
		}
		if _, err := os.Stat(w.dir + "/uid-greedy/volumes/v"); err != nil {
			t.Errorf("its volume is gone: %v", err)
		}
		w.see(eviction.MemoryAvailable, 500<<20, 1<<30)
		w.sleep(20 * time.Second)
		if have := w.conditions(); have != "Ready(KubeletReady)" {
			t.Errorf("after the cure: %s", have)
		}
		events := w.told()
		for _, want := range []string{
			"Node/p1 Warning EvictionThresholdMet: Attempting to reclaim memory",
			"Node/p1 Warning EvictionNotPossible: The peer is low on memory, and stopping a pod would not help: find what",
			"Killing: The node was low on resource: memory. Threshold quantity: 100Mi, available: 99Mi. Container busy was using 300Mi",
		} {
			if strings.Count(events, want) != 1 {
				t.Errorf("not one event %q in\n%s", want, events)
			}
		}
	})
}

// A pod whose container would not start again is evicted, with its files, and stays so.
func TestMemoryPressure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.use(map[string]int64{"busy": 300 << 20})
		w.create(modest)
		w.create(strings.Replace(greedy, "spec: {", "spec: {restartPolicy: OnFailure, ", 1))
		w.see(eviction.MemoryAvailable, 99<<20, 1<<30)
		w.alarm() // at once, not only after ten seconds
		w.settle()
		want := "Failed Evicted: The node was low on resource: memory. Threshold quantity: 100Mi, available: 99Mi. " +
			"Container busy was using 300Mi, request is 0, has larger consumption of memory. (True TerminationByKubelet)"
		if have := w.fate("greedy"); have != want {
			t.Errorf("greedy: %s\nwant %s", have, want)
		}
		if _, err := os.Stat(w.dir + "/uid-greedy"); err == nil || len(w.sandboxes()) != 1 {
			t.Errorf("greedy has left files (%v) or a sandbox (%d)", err, len(w.sandboxes()))
		}
		w.see(eviction.MemoryAvailable, 0, 1<<30)
		w.sleep(time.Minute)
		w.expect("modest", "Running ready=True modest:running")
		// Another daemon finds them as they are.
		w.stop()
		w.start()
		if have := w.fate("greedy"); have != want || len(w.sandboxes()) != 1 {
			t.Errorf("greedy with the next daemon: %s; %d sandboxes", have, len(w.sandboxes()))
		}
		w.delete("greedy", 0)
		w.sleep(time.Second)
		if !w.gone("greedy") {
			t.Error("greedy cannot be deleted")
		}
	})
}

// A soft threshold gives the machine time to recover, and the pod its own grace up to a bound.
func TestSoftThreshold(t *testing.T) {
	inWorld(t, func(w *world) {
		w.stop()
		w.config.Eviction = eviction.Settings{
			Soft: map[string]string{"memory.available": "400Mi"}, SoftGrace: map[string]string{"memory.available": "1m"},
			Transition: 20 * time.Second, MaxPodGrace: 15 * time.Second,
		}
		w.start()
		w.script["busy"] = func(ctx context.Context, _ memory.Process) int { <-ctx.Done(); return 137 }
		w.use(map[string]int64{"busy": 300 << 20})
		w.create(strings.Replace(greedy, "spec: {", "spec: {restartPolicy: Never, ", 1))
		w.see(eviction.MemoryAvailable, 399<<20, 1<<30)
		w.sleep(65 * time.Second)
		if have := w.conditions(); !strings.Contains(have, "MemoryPressure") || !strings.HasPrefix(w.fate("greedy"), "Running : ") {
			t.Fatalf("within the period: %s, %s", have, w.fate("greedy"))
		}
		w.sleep(10 * time.Second)
		if have := w.fate("greedy"); !strings.HasPrefix(have, "Running Evicted: The node was low on resource: memory. Threshold quantity: 400Mi, available: 399Mi. ") {
			t.Errorf("after the period: %s", have)
		}
		w.see(eviction.MemoryAvailable, 700<<20, 1<<30)
		w.sleep(13 * time.Second)
		if have := w.fate("greedy"); !strings.HasPrefix(have, "Failed Evicted") {
			t.Errorf("after its grace: %s", have)
		}
		w.sleep(30 * time.Second)
		if have := w.conditions(); have != "Ready(KubeletReady)" {
			t.Errorf("in the end: %s", have)
		}
	})
}

// Disk runs out: what nobody needs goes first, and then there was no pressure. A pod goes only when next to nothing is
// left, and only the one that fills the disk.
func TestDiskPressure(t *testing.T) {
	inWorld(t, func(w *world) {
		const disk = 1 << 40
		var reclaimed atomic.Int32
		w.agent.reclaim = func(context.Context) (int64, error) {
			if reclaimed.Add(1) == 1 {
				w.see(eviction.NodeFSAvailable, 130<<30, disk)
			}
			return 0, nil
		}
		w.mu.Lock()
		w.disk = map[string]int64{"busy": 3 << 30}
		w.mu.Unlock()
		w.create(modest)
		w.create(greedy)
		w.see(eviction.NodeFSAvailable, 50<<20, disk)
		w.sleep(11 * time.Second)
		if have := w.conditions(); reclaimed.Load() != 1 || have != "Ready(KubeletReady)" || w.roomFaults() != "" {
			t.Fatalf("reclaimed %d times, %s, %s", reclaimed.Load(), have, w.roomFaults())
		}
		w.see(eviction.NodeFSAvailable, 3<<30, disk)
		w.sleep(11 * time.Second)
		want := "peer p1 is running out of disk space: 3GiB of 1TiB are free under " + w.dir + ". In use: images 0B, " +
			"containers' layers and logs 3GiB (pod default/greedy has 3GiB), volumes 0B, other files 1018GiB"
		if have := w.roomFaults(); have != want || w.conditions() != "Ready(KubeletReady)" {
			t.Errorf("the early warning: %s\nwant %s\n%s", have, want, w.conditions())
		}
		w.see(eviction.NodeFSAvailable, 500<<20, disk)
		w.sleep(time.Minute)
		w.expect("greedy", "Running ready=True busy:running")
		if have := w.conditions(); !strings.Contains(have, "DiskPressure(KubeletHasDiskPressure)") {
			t.Errorf("with 500 MiB: %s", have)
		}
		w.see(eviction.NodeFSAvailable, 50<<20, disk)
		w.sleep(time.Minute)
		want = "Failed Evicted: The node was low on resource: ephemeral-storage. Threshold quantity: 256Mi, available: 50Mi. " +
			"Container busy was using 3Gi, request is 0, has larger consumption of ephemeral-storage. (True TerminationByKubelet)"
		if have := w.fate("greedy"); have != want {
			t.Errorf("greedy: %s\nwant %s", have, want)
		}
		w.create(lateComer)
		w.sleep(time.Minute)
		w.expect("modest", "Running ready=True modest:running")
		w.expect("late", "Running ready=True late:running")
		w.see(eviction.NodeFSAvailable, 130<<30, disk)
		w.sleep(20 * time.Second)
		if have := w.conditions(); have != "Ready(KubeletReady)" || w.roomFaults() != "" {
			t.Errorf("after the cure: %s, %s", have, w.roomFaults())
		}
	})
}

func (w *world) roomFaults() (all string) {
	w.agent.RoomFaults(func(_, what, _ string) { all += what })
	return all
}

// Pods that have more on disk than their own limits allow are evicted; those that have no
// limit are not even measured.
func TestDiskLimits(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(`
metadata: {name: layer}
spec: {containers: [{name: writer, image: "localhost/hello:1", resources: {limits: {ephemeral-storage: 10Mi}}}, {name: other, image: "localhost/hello:1", resources: {limits: {ephemeral-storage: 10Mi}}}]}
`)
		w.create(`
metadata: {name: volume}
spec: {containers: [{name: web, image: "localhost/hello:1"}], volumes: [{name: data, emptyDir: {sizeLimit: 1Mi}}]}
`)
		w.create(strings.Replace(greedy, "name: v,", "name: data,", 1))
		fill := func(pod string, size int) {
			t.Helper()
			if err := os.WriteFile(filepath.Join(w.dir, "uid-"+pod, "volumes/data/file"), make([]byte, size), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		fill("volume", 1<<19)
		fill("greedy", 8<<20)
		w.mu.Lock()
		w.disk = map[string]int64{"writer": 9 << 20, "busy": 1 << 40}
		w.mu.Unlock()
		w.sleep(30 * time.Second)
		for _, name := range []string{"layer", "volume", "greedy"} {
			if have := w.fate(name); !strings.HasPrefix(have, "Running : ") {
				t.Errorf("%s within its limits: %s", name, have)
			}
		}
		fill("volume", 2<<20)
		w.mu.Lock()
		w.disk["writer"] = 11 << 20
		w.mu.Unlock()
		w.sleep(15 * time.Second)
		for name, want := range map[string]string{
			"layer":  `Failed Evicted: Container writer exceeded its local ephemeral storage limit "10Mi". `,
			"volume": `Failed Evicted: Usage of EmptyDir volume "data" exceeds the limit "1Mi". `,
			"greedy": "Running : ",
		} {
			if have := w.fate(name); have != want {
				t.Errorf("%s: %s, want %s", name, have, want)
			}
		}
		if n := len(w.sandboxes()); n != 1 {
			t.Errorf("%d sandboxes are left", n)
		}
	})
}

// A daemon that dies between the decision and its end: the next one carries it out.
func TestEvictionGoesOn(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(greedy)
		w.stop()
		pod := w.pod("greedy")
		pod.Status.Reason, pod.Status.Message = "Evicted", "The node was low on resource: memory. "
		if err := w.client.Tracker().Update(v1.SchemeGroupVersion.WithResource("pods"), pod, pod.Namespace); err != nil {
			t.Fatal(err)
		}
		w.start()
		w.sleep(5 * time.Second)
		if have, want := w.fate("greedy"), "Failed Evicted: The node was low on resource: memory. "; have != want || len(w.sandboxes()) != 0 {
			t.Errorf("have %s, want %s; %d sandboxes", have, want, len(w.sandboxes()))
		}
	})
}
