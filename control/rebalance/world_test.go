package rebalance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
)

// world is a cluster of the nodes a, b and c, with Kubernetes' controllers, a scheduler and agents in a few lines each.
type world struct {
	Facts
	t      *testing.T
	stored *corev1.ConfigMap
	leader *Leader
	now    time.Time
	serial int
	// broken is a node on which new pods do not get their image.
	broken string
	writes int
	events []string
	moved  []Move // those that have evicted their pod
}

const steady = 5 * time.Minute

// patch reads YAML into an object.
func patch[T any](w *world, object *T, format string, args ...any) *T {
	w.t.Helper()
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), object); err != nil {
		w.t.Fatal(err)
	}
	return object
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, leader: NewLeader(steady), now: time.Unix(0, 0)}
	for _, name := range []string{"a", "b", "c"} {
		w.Nodes = append(w.Nodes, patch(w, &corev1.Node{}, `{metadata: {name: %[1]s, labels: {host: %[1]s, zone: z}}, status: {
			allocatable: {memory: 1Gi, pods: 99}, conditions: [{type: Ready, status: "True"}], images: [{names: ["docker.io/library/app:latest"]}]}}`, name))
	}
	return w
}

// template has the fields of a pod's spec that are given.
func (w *world) template(name, spec string) corev1.PodTemplateSpec {
	t := patch(w, &corev1.PodTemplateSpec{}, `{metadata: {labels: {app: %s}}, spec: {containers: [{image: app}]}}`, name)
	patch(w, &t.Spec, "{%s}", spec)
	return *t
}

func controlledBy(kind, name string) []metav1.OwnerReference {
	return []metav1.OwnerReference{{Kind: kind, Name: name, UID: types.UID(name), Controller: ptr.To(true)}}
}

// deploy adds a Deployment with a Ready pod on each node that a letter of on names.
func (w *world) deploy(name, on, spec string) *appsv1.Deployment {
	d := patch(w, &appsv1.Deployment{}, `{metadata: {name: %[1]s, uid: d-%[1]s}, spec: {replicas: %[2]d,
		strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%%, maxUnavailable: 25%%}}}}`, name, len(on))
	set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), OwnerReferences: controlledBy("Deployment", "d-"+name)}}
	set.Spec.Replicas, set.Spec.Template, set.Status.AvailableReplicas = d.Spec.Replicas, w.template(name, spec), int32(len(on))
	w.Deployments, w.ReplicaSets = append(w.Deployments, d), append(w.ReplicaSets, set)
	w.run("ReplicaSet", name, on, set.Spec.Template)
	return d
}

func (w *world) stateful(name, on, spec string) *appsv1.StatefulSet {
	s := patch(w, &appsv1.StatefulSet{}, `{metadata: {name: %[1]s, uid: %[1]s}, spec: {replicas: %[2]d},
		status: {availableReplicas: %[2]d, updatedReplicas: %[2]d}}`, name, len(on))
	s.Spec.Template = w.template(name, spec)
	w.StatefulSets = append(w.StatefulSets, s)
	w.run("StatefulSet", name, on, s.Spec.Template)
	return s
}

func (w *world) run(kind, owner, on string, t corev1.PodTemplateSpec) {
	for i, node := range on {
		pod := w.newPod(kind, owner, fmt.Sprint(owner, "-", i), t)
		pod.Spec.NodeName, pod.Status = string(node), readyStatus()
	}
}

func readyStatus() corev1.PodStatus {
	return corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
}

func (w *world) newPod(kind, owner, name string, t corev1.PodTemplateSpec) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: *t.ObjectMeta.DeepCopy(), Spec: t.Spec}
	if pod.Name = name; kind != "" {
		pod.OwnerReferences = controlledBy(kind, owner)
	}
	return w.add(pod)
}

func (w *world) add(pod *corev1.Pod) *corev1.Pod {
	w.serial++
	pod.UID = types.UID(fmt.Sprint(w.serial))
	w.Pods = append(w.Pods, pod)
	return pod
}

// claim adds a claim with a volume of ours on b, and returns the fields of a pod that uses it.
func (w *world) claim(name, kind, copies string) string {
	w.Claims = append(w.Claims, patch(w, &corev1.PersistentVolumeClaim{}, `{metadata: {name: %[1]s}, spec: {volumeName: %[1]s}}`, name))
	w.Volumes = append(w.Volumes, patch(w, &corev1.PersistentVolume{},
		`{metadata: {name: %[1]s, annotations: {%s: b, %s: %q, %s: "true"}}, spec: {csi: {driver: %s, volumeHandle: %[1]s, volumeAttributes: {kind: %[7]s}}}}`,
		name, volume.HomeAnnotation, volume.CopiesAnnotation, copies, volume.MadeAnnotation, volume.Driver, kind))
	return fmt.Sprintf(`volumes: [{name: v, persistentVolumeClaim: {claimName: %s}}]`, name)
}

func (w *world) named(name string) *corev1.Pod {
	return find(w.Pods, func(pod *corev1.Pod) bool { return pod.Name == name })
}

// replicas are the pods that a ReplicaSet or StatefulSet counts.
func (w *world) replicas(owner types.UID) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(w.Pods), func(pod *corev1.Pod) bool {
		return ownerOf(pod) != owner || !active(pod) || Surplus(pod, w.Pods)
	})
}

func end(pod *corev1.Pod) { pod.DeletionTimestamp = &metav1.Time{} }

// control does the work of the controllers and the scheduler.
func (w *world) control() {
	for _, set := range w.ReplicaSets {
		pods := w.replicas(set.UID)
		if i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return !ready(pod) }); len(pods) > int(*set.Spec.Replicas) {
			end(pods[max(i, 0)])
		} else if len(pods) < int(*set.Spec.Replicas) {
			w.newPod("ReplicaSet", set.Name, fmt.Sprint(set.Name, "-n", w.serial), set.Spec.Template)
		}
	}
	for _, s := range w.StatefulSets {
		for i := range *s.Spec.Replicas {
			if name := fmt.Sprint(s.Name, "-", i); w.named(name) == nil {
				w.newPod("StatefulSet", s.Name, name, s.Spec.Template)
			}
		}
	}
	for _, pod := range w.Pods {
		if pod.Spec.NodeName != "" {
			continue
		}
		if a := w.state().Active; a != nil && a.Steers(pod) {
			pod.Spec.NodeName = a.To
		} else {
			pod.Spec.NodeName = "c" // the worst that a scheduler can do
		}
	}
}

// agents starts and ends pods, and moves volumes.
func (w *world) agents() {
	for _, pod := range w.Pods {
		switch {
		case pod.Spec.NodeName == "" || ready(pod):
		case pod.Spec.NodeName == w.broken:
			patch(w, &pod.Status, `containerStatuses: [{state: {waiting: {reason: ImagePullBackOff, message: no route}}}]`)
		default:
			pod.Status = readyStatus()
		}
	}
	w.Pods = slices.DeleteFunc(w.Pods, func(pod *corev1.Pod) bool { return !active(pod) })
	for _, pv := range w.Volumes {
		user := find(w.Pods, func(pod *corev1.Pod) bool { return claimref.Uses(pod, pod.Namespace, pv.Name) })
		if to := pv.Annotations[volume.TargetAnnotation]; to != "" && (user == nil || user.Spec.NodeName == to) {
			pv.Annotations[volume.HomeAnnotation] = to
		}
	}
}

func (w *world) state() State {
	s, err := ReadState(w.stored)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// ask does what `rookery rebalance --yes` does.
func (w *world) ask() {
	s := w.state()
	moves, _ := Plan(w.Facts, s)
	s.Request = &Request{ID: fmt.Sprint(w.now), Moves: moves}
	w.stored = s.In(w.stored)
}

func (w *world) interrupt() {
	if s := w.state(); s.Request != nil {
		s.Request.Cancelled = true
		w.stored = s.In(w.stored)
	}
}

// lead carries out the leader's next step; if it dies in the middle, without the write of the state.
func (w *world) lead(dies bool) Step {
	before := w.state().Active
	step := w.leader.Next(w.Facts, w.state(), w.now)
	for name, to := range step.Targets {
		index(w.Facts).volume(name).Annotations[volume.TargetAnnotation] = to
	}
	if step.Create != nil {
		w.add(step.Create)
	}
	for _, pod := range []*corev1.Pod{step.Evict, step.Delete} {
		if pod != nil {
			end(pod)
		}
	}
	if step.Evict != nil {
		w.moved = append(w.moved, before.Move)
	}
	if dies {
		w.leader = NewLeader(w.leader.after)
		return step
	}
	if s := step.State; s != nil {
		w.stored, w.writes = s.In(w.stored), w.writes+1
	}
	for _, e := range step.Events {
		w.events = append(w.events, e.Reason+": "+e.Message)
	}
	return step
}

// pass lets time go by: a second at a time while anything happens, and else until the leader wants to be woken.
func (w *world) pass(d time.Duration) {
	for until, calm := w.now.Add(d), 0; w.now.Before(until); {
		step := w.lead(false)
		w.control()
		w.agents()
		if calm++; step.State != nil || step.Create != nil || step.Evict != nil || step.Delete != nil || step.Targets != nil {
			calm = 0
		}
		switch left := until.Sub(w.now); {
		case calm < 20:
			w.now = w.now.Add(time.Second)
		case step.Wake > 0:
			w.now, calm = w.now.Add(min(step.Wake, left)), 0
		default:
			w.now = until
		}
	}
}

// until passes time until something holds.
func (w *world) until(ok func() bool) {
	w.t.Helper()
	for i := 0; !ok(); i++ {
		if w.pass(time.Second); i > 1000 {
			w.t.Fatalf("it did not happen: %q", w.events)
		}
	}
}

// spread is how many Ready pods each node has, and how many other pods there are: "2,2,2+0".
func (w *world) spread() string {
	on := map[string]int{}
	for _, pod := range w.Pods {
		if ready(pod) {
			on[pod.Spec.NodeName]++
		} else {
			on[""]++
		}
	}
	return fmt.Sprintf("%d,%d,%d+%d", on["a"], on["b"], on["c"], on[""])
}

// expect checks the spread, and that events have said these things.
func (w *world) expect(spread string, told ...string) {
	w.t.Helper()
	events := strings.Join(w.events, "\n")
	if w.spread() != spread || slices.ContainsFunc(told, func(s string) bool { return !strings.Contains(events, s) }) {
		w.t.Fatalf("after %s the pods are %s, want %s and %q; events:\n%s", w.now.Sub(time.Unix(0, 0)), w.spread(), spread, told, events)
	}
}
