package rollout

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

// world is a Deployment with a leader and with Kubernetes' controller. One thing happens at a time, in simulated time, and
// nobody remembers anything but the objects.
type world struct {
	*testing.T
	*rand.Rand
	d       *appsv1.Deployment
	sets    []*appsv1.ReplicaSet
	crashes map[string]bool      // by version
	secret  map[string]time.Time // when a version's Secret is there
	story   []string

	// What the invariants know of the past.
	proven   map[string]bool // versions that had all pods and connections for long, and were not taken back since
	trusted  map[string]bool // versions that have been the stable one, or have had all connections
	inherits bool            // the leader has seen the Deployment's annotations
}

var ways = []string{"canary 5% 10m, 25% 1m, 50% 20m", "canary 1%, 100% 1m", "blue-green 20m", "blue-green 1m", ""}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{
		T: t, Rand: rand.New(rand.NewPCG(seed, 0)),
		crashes: map[string]bool{}, secret: map[string]time.Time{}, proven: map[string]bool{}, trusted: map[string]bool{},
	}
	w.d = deployment("0", int32(1+w.IntN(8)), ways[w.IntN(len(ways))])
	w.say("seed %d, %d pods, %s", seed, *w.d.Spec.Replicas, w.d.Annotations[UpdateAnnotation])
	return w
}

func (w *world) way() Way {
	way, err := ParseWay(w.d.Annotations)
	if err != nil {
		w.Fatal(err)
	}
	return way
}

func (w *world) version() string { return w.d.Spec.Template.Labels["v"] }

func (w *world) apply(version string) {
	w.d.Spec.Template.Labels = map[string]string{"app": "web", "v": version}
	w.d.Generation++
}

// bad versions never run: they crash, or their Secret does not come.
func (w *world) bad(version string) bool {
	return w.crashes[version] || time.Until(w.secret[version]) > time.Hour
}

func (w *world) pods(s *appsv1.ReplicaSet) []*corev1.Pod {
	switch v := hashOf(s); {
	case scale(s) == 0:
	case w.crashes[v]:
		return []*corev1.Pod{waitingPod("CrashLoopBackOff", "")}
	case time.Now().Before(w.secret[v]):
		pod := waitingPod("CreateContainerConfigError", "secret not found")
		pod.CreationTimestamp = metav1.Now()
		return []*corev1.Pod{pod}
	}
	return nil
}

// leader is any peer that leads now. One in five dies between two of its writes.
func (w *world) leader() {
	none := func(*appsv1.ReplicaSet) Answers { return Answers{} }
	out := Plan(Facts{Deployment: w.d, Sets: w.sets, Way: w.way(), Now: time.Now(), Answers: none, Listed: available, Pods: w.pods})
	if w.IntN(5) == 0 {
		out.Sets = out.Sets[:w.IntN(len(out.Sets)+1)]
	} else {
		w.inherits = true
	}
	for _, c := range out.Sets {
		now, _ := c.Apply(w.d)
		follow(now)
		*c.Set = *now
	}
	for _, e := range out.Events {
		w.say("  %s", e.Message)
		switch v := w.version(); {
		case e.Reason == "UpdateUndone" && !w.bad(v):
			w.fail("a good version is taken back")
		case e.Reason == "UpdateStep" && w.proven[v]:
			w.fail("going back takes steps")
		case e.Reason == "UpdateBack" && !w.trusted[v]:
			w.fail("a version that has never served takes no steps")
		}
	}
}

// agents start a pod of each version that can.
func (w *world) agents() {
	for _, s := range w.sets {
		if available(s) < scale(s) && w.pods(s) == nil {
			s.Status.AvailableReplicas++
			follow(s)
		}
	}
}

func (w *world) there() (n int32) {
	for _, s := range w.sets {
		n += available(s)
	}
	return n
}

// act has one of them do something, and looks whether that did harm.
func (w *world) act(who int) {
	ready, pods := w.there(), util.GetReplicaCountForReplicaSets(w.sets)
	scaled := w.d.Spec.Paused || w.scaled() // Kubernetes scales versions in proportion, whether their pods are ready or not
	[]func(){w.kubernetes, w.leader, w.agents, func() { time.Sleep(time.Duration(w.IntN(30)) * time.Second) }}[who]()
	if now := w.describe(); !strings.HasSuffix(w.story[len(w.story)-1], now) {
		w.say("%s: %s", [...]string{"kubernetes", "leader", "agents", "time"}[who], now)
	}
	total := *w.d.Spec.Replicas
	if now := w.there(); now < min(ready, total-unavailable) && !(who == 0 && scaled) {
		w.fail("%d pods are ready, of %d", now, total)
	}
	more := int32(surge)
	for _, s := range w.way().Steps {
		more = max(more, s.pods(total))
	}
	if now := util.GetReplicaCountForReplicaSets(w.sets); now > max(pods, total+more) {
		w.fail("there are %d pods, for %d", now, total)
	}
	if set, n := Gauge(w.d, w.sets); set != nil && n > max(total, scale(set)) {
		w.fail("an autoscaler sees %d pods, for %d", n, total)
	}
	for _, s := range w.sets {
		m := MarkOf(s)
		if m != nil && (m.Passed || m.Weight == 100) || available(s) == w.there() && available(s) > 0 {
			w.trusted[hashOf(s)] = true
		}
	}
	if who == 0 && w.d.Status.ObservedGeneration == w.d.Generation {
		w.judge()
	}
}

// verdict is what Helm and Flux make of the Deployment.
func (w *world) verdict() kstatus.Status {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(w.d)
	if err != nil {
		w.Fatal(err)
	}
	result, err := kstatus.Compute(&unstructured.Unstructured{Object: fields})
	if err != nil {
		w.Fatal(err)
	}
	return result.Status
}

// judge looks whether the status that was just written is true.
func (w *world) judge() {
	next := newSet(w.d, w.sets)
	m, verdict := MarkOf(next), w.verdict()
	undone, all := m != nil && m.Undone != "", available(next) == *w.d.Spec.Replicas && scale(next) == available(next)
	others := slices.ContainsFunc(w.sets, func(s *appsv1.ReplicaSet) bool { return s != next && scale(s) > 0 })
	switch {
	case undone && verdict != kstatus.FailedStatus:
		w.fail("a version that was taken back is %s", verdict)
	case verdict == kstatus.FailedStatus && !undone && !w.bad(w.version()):
		w.fail("a good version has failed: %+v", w.d.Status.Conditions)
	case verdict == kstatus.CurrentStatus && (available(next) == 0 || others && (m == nil || m.Weight != 100) && !all):
		w.fail("an update that is not over is current")
	case all && m != nil && m.Weight == 100 && verdict != kstatus.CurrentStatus:
		w.fail("a version that has all pods and connections is %s", verdict)
	}
}

func (w *world) describe() string {
	var all []string
	for _, s := range w.sets {
		text := fmt.Sprintf("v%s %d/%d", hashOf(s), available(s), scale(s))
		if m := MarkOf(s); m != nil {
			text += fmt.Sprintf(" (%s %d%% step %d for %q", s.Labels[TrafficLabel], m.Weight, m.Step, m.Stable)
			for i, is := range []bool{m.Passed, m.Served, m.Paused, m.Undone != ""} {
				if is {
					text += [...]string{" passed", " served", " paused", " undone"}[i]
				}
			}
			text += ")"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func (w *world) say(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.Helper()
	w.Fatalf(format+"\n%s", append(args, strings.Join(w.story, "\n"))...)
}
