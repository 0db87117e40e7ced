package controller

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

// successionTime is how long after a pod was taken away the next one of its ReplicaSet counts as its successor.
const successionTime = time.Minute

// succession tells the new pods of ReplicaSets which of them take over from a pod that was evicted or lost its machine:
// see [podoptions.ResumesAnnotation]. A pod that a user deletes while it runs has no successor, and so starts anew.
// Nor has one that is scaled away. It may be used concurrently.
type succession struct {
	pods    cache.Indexer
	members Members

	mu sync.Mutex
	// left are the pods that were taken away lately, by their UIDs. They may be gone before their successors come.
	left map[types.UID]*predecessor
}

type predecessor struct {
	owner     types.UID
	at        time.Time
	exited    map[string]int32
	layers    string // its successor's [keptlayers.Annotation]
	number    string // its [replica.NumberAnnotation]
	succeeded bool
}

func (s *succession) handler() cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, obj any) { s.note(obj) }, DeleteFunc: s.note}
}

// note remembers a pod with options if it has just been taken away.
func (s *succession) note(obj any) {
	pod, is := obj.(*corev1.Pod)
	if !is || pod.Annotations[podoptions.Annotation] == "" {
		return
	}
	owner, at := metav1.GetControllerOfNoCopy(pod), takenAway(pod)
	if owner == nil || pod.Spec.NodeName == "" || time.Since(at) > successionTime {
		return
	}
	if !disrupted(pod) && !podoptions.Stopped(pod) && s.members.Snapshot()[pod.Spec.NodeName].Liveness == Alive {
		return
	}
	p := &predecessor{owner: owner.UID, at: at, exited: podoptions.StayEnded(pod, at), number: pod.Annotations[replica.NumberAnnotation]}
	if pod.DeletionTimestamp != nil { // a peer may have evicted it for the size of its layers
		p.layers = cmp.Or(keptlayers.List([]*corev1.Pod{pod}), pod.Annotations[keptlayers.Annotation])
	}
	s.remember(pod.UID, p)
}

// remember keeps the first that is known of a pod.
func (s *succession) remember(pod types.UID, p *predecessor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.left, func(_ types.UID, p *predecessor) bool { return time.Since(p.at) > 2*successionTime })
	if s.left[pod] == nil {
		s.left[pod] = p
	}
}

// takenAway is when a pod was deleted, or evicted by its peer; zero: it was not.
func takenAway(pod *corev1.Pod) time.Time {
	if at := pod.DeletionTimestamp; at != nil {
		return at.Add(-time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second)
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.DisruptionTarget && pod.Status.Phase == corev1.PodFailed {
			return c.LastTransitionTime.Time
		}
	}
	return time.Time{}
}

// take returns a predecessor of a new pod that has no successor yet, or nil.
func (s *succession) take(pod *corev1.Pod, namespace string) *predecessor {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || pod.Annotations[podoptions.Annotation] == "" {
		return nil
	}
	for _, obj := range s.pods.List() { // the handler may be later than the controller
		if obj.(*corev1.Pod).Namespace == namespace {
			s.note(obj)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.left {
		if p.owner == owner.UID && !p.succeeded && time.Since(p.at) <= successionTime {
			p.succeeded = true
			return p
		}
	}
	return nil
}

// create is a hook that marks a new pod as the succession says.
func (s *succession) create(ctx context.Context, pods namespacedPods, pod *corev1.Pod, o metav1.CreateOptions) (*corev1.Pod, error) {
	before := s.take(pod, pods.namespace)
	if before == nil {
		return pods.Create(ctx, pod, o)
	}
	pod = pod.DeepCopy()
	podoptions.Resume(pod, before.exited)
	if before.layers != "" {
		pod.Annotations[keptlayers.Annotation] = before.layers
	}
	if before.number != "" {
		pod.Annotations[replica.NumberAnnotation] = before.number
	}
	created, err := pods.Create(ctx, pod, o)
	if err != nil {
		s.mu.Lock()
		before.succeeded = false
		s.mu.Unlock()
	}
	return created, err
}

// delete is a hook that leaves a pod which its ReplicaSet no longer wants without a successor.
func (s *succession) delete(ctx context.Context, pods namespacedPods, name string, o metav1.DeleteOptions) error {
	obj, _, _ := s.pods.GetByKey(pods.namespace + "/" + name) // a cache cannot fail
	if pod, is := obj.(*corev1.Pod); is && podoptions.Stopped(pod) {
		s.remember(pod.UID, &predecessor{at: time.Now(), succeeded: true})
	}
	return pods.Delete(ctx, name, o)
}
