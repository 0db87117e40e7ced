package wholesite

import (
	"cmp"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// observed is a restored cluster at one moment.
type observed struct {
	self       string // the peer
	began, now time.Time
	workloads  []health.Workload
	sets       []*appsv1.ReplicaSet
	pods       []*v1.Pod
	volumes    []v1.PersistentVolume
	images     []string // IDs and names
	unfilled   []string // the claims without their files, as NAMESPACE/NAME
	aliases    alias.Set
}

// state is how far a workload has come, the best first. A workload has that of its best pod, since one machine may
// not suit all replicas.
type state int

const (
	ready      state = iota
	starting         // nothing is known to be wrong
	heldBack         // by the rehearsal
	dependent        // it waits for another workload
	obstructed       // it lacks an image, a Secret or a machine
	failed           // waiting will not help
)

// outcome is the state of a workload, and the reason unless it is ready.
type outcome struct {
	namespace, name string // name has the kind and the namespace, too
	state           state
	why             string
}

// noteBarePod remembers a pod of the backup that ran, and that no controller makes again.
func (p *Plan) noteBarePod(obj runtime.Object) {
	pod, is := obj.(*v1.Pod)
	if is && metav1.GetControllerOf(pod) == nil && pod.Status.Phase == v1.PodRunning && pod.DeletionTimestamp == nil &&
		!podoptions.Done(pod) {
		p.barePods = append(p.barePods, types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name})
	}
}

// outcomes are those of the workloads that should have pods, and of the bare pods of the backup.
func (s observed) outcomes(bare []types.NamespacedName) (all []outcome) {
	for _, w := range s.workloads {
		if w.Wanted == 0 || w.GetDeletionTimestamp() != nil {
			continue
		}
		none := outcome{state: starting, why: "it has no pod on this machine"}
		if w.Refused != "" {
			none = outcome{state: obstructed, why: w.Refused}
		}
		o := s.best(none, func(pod *v1.Pod) bool { own, _ := w.Owns(pod, s.sets); return own })
		o.namespace, o.name = w.GetNamespace(), strings.ToLower(w.Kind)+" "+w.GetNamespace()+"/"+w.GetName()
		all = append(all, o)
	}
	for _, name := range bare {
		none := outcome{state: failed, why: "it has no controller, so it ended with its machine"}
		o := s.best(none, func(pod *v1.Pod) bool { return pod.Namespace == name.Namespace && pod.Name == name.Name })
		o.namespace, o.name = name.Namespace, "pod "+name.String()
		all = append(all, o)
	}
	for i, o := range all {
		if o.state == dependent && onlyHeldBack(all, o.namespace) {
			all[i].state = heldBack
		}
	}
	return all
}

// onlyHeldBack reports whether workloads that are held back are all that a dependent of a namespace can be waiting for.
func onlyHeldBack(all []outcome, namespace string) bool {
	has := func(states ...state) bool {
		return slices.ContainsFunc(all, func(o outcome) bool { return o.namespace == namespace && slices.Contains(states, o.state) })
	}
	return has(heldBack) && !has(starting, obstructed, failed)
}

// best is the best outcome of the pods that match, or none. It ignores the pods of the backup's machines.
func (s observed) best(none outcome, matches func(*v1.Pod) bool) outcome {
	var all []outcome
	for _, pod := range s.pods {
		if cmp.Or(pod.Spec.NodeName, s.self) == s.self && pod.DeletionTimestamp == nil && matches(pod) {
			all = append(all, s.ofPod(pod))
		}
	}
	if len(all) == 0 {
		return none
	}
	return slices.MinFunc(all, func(a, b outcome) int { return cmp.Compare(a.state, b.state) })
}

func (s observed) ofPod(pod *v1.Pod) outcome {
	for _, claim := range health.Claims(&pod.Spec) {
		if slices.Contains(s.unfilled, pod.Namespace+"/"+claim) {
			return outcome{state: failed, why: "it needs the files of claim " + s.aliases.In(pod.Namespace, claim)}
		}
	}
	v := health.Patience{Since: s.began, Now: s.now}.OfPod(pod)
	switch waits := podoptions.Waits(pod); {
	case v.Grade == health.Healthy && s.settled(pod):
		return outcome{state: ready}
	case v.Grade == health.Healthy:
		return outcome{state: starting, why: "it has only just started"}
	case v.Reason == health.HeldBack:
		return outcome{state: heldBack, why: v.Why}
	case waits != "":
		return outcome{state: dependent, why: waits}
	case v.Grade == health.Failed && pod.Status.Phase != v1.PodFailed: // its controller replaces a failed one
		return outcome{state: failed, why: v.Why}
	case v.Grade >= health.Blocked || v.Reason == health.Unschedulable:
		return outcome{state: obstructed, why: v.Why}
	}
	return outcome{state: starting, why: v.Why}
}

// settled reports whether the containers of a healthy pod have started since the restore, and those without a readiness
// probe have run for [health.Settling]. The backup has the status of the pods of a machine with this one's name.
func (s observed) settled(pod *v1.Pod) bool {
	return !slices.ContainsFunc(pod.Status.ContainerStatuses, func(c v1.ContainerStatus) bool {
		probed := slices.ContainsFunc(pod.Spec.Containers, func(spec v1.Container) bool {
			return spec.Name == c.Name && spec.ReadinessProbe != nil
		})
		running := c.State.Running
		return running != nil && (running.StartedAt.Time.Before(s.began.Truncate(time.Second)) ||
			!probed && s.now.Sub(running.StartedAt.Time) < health.Settling)
	})
}
