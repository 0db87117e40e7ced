package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// writer brings the pods' status to the API: only the newest of each pod, only what
// changed, again and again until it is there. On an island it keeps them until the
// majority is back.
type writer struct {
	client kubernetes.Interface
	pods   corelisters.PodLister
	log    *slog.Logger
	queue  workqueue.TypedRateLimitingInterface[types.UID]

	mu      sync.Mutex
	wanted  map[types.UID]*report
	written map[types.UID]*v1.Pod // as the API answered the last write
}

type report struct {
	namespace, name string
	uid             types.UID
	status          v1.PodStatus
	remove          bool      // the pod is gone from this peer: delete the object after its last status
	held            time.Time // since when; zero: it is urgent
}

// Parallel writes, and the pause between tries of one that fails.
const (
	writers       = 4
	firstRewrite  = 100 * time.Millisecond
	lastRewrite   = 10 * time.Second
	rewriteExpiry = 30 * time.Second // a call that hangs is one that failed
)

func newWriter(client kubernetes.Interface, pods corelisters.PodLister, log *slog.Logger) *writer {
	return &writer{
		client: client, pods: pods, log: log,
		queue: workqueue.NewTypedRateLimitingQueue(
			workqueue.NewTypedItemExponentialFailureRateLimiter[types.UID](firstRewrite, lastRewrite)),
		wanted:  map[types.UID]*report{},
		written: map[types.UID]*v1.Pod{},
	}
}

// hold is for how long news that nobody waits for may gather: a pod that comes up
// changes its status with every container, and each write goes through the log. Pods that
// come up together take longer, so it is that long for each of them, up to longestHold.
// It begins anew with each step of [progress].
const (
	hold        = time.Second
	longestHold = 5 * hold
)

// submit has the status written: at once if it says what others act upon, else with
// what else comes while it is held.
func (w *writer) submit(pod *v1.Pod, status v1.PodStatus, remove bool) {
	r := &report{namespace: pod.Namespace, name: pod.Name, uid: pod.UID, status: status, remove: remove}
	w.mu.Lock()
	old := pod.Status
	if written := w.written[pod.UID]; written != nil {
		old = written.Status
	}
	if !remove && !addressAwaited(pod, old, status) && (comingUp(old, status) || midOrder(pod, old, status)) {
		r.held = time.Now()
		if unwritten := w.wanted[pod.UID]; unwritten != nil && (unwritten.held.IsZero() || progress(status) <= progress(unwritten.status)) {
			r.held = unwritten.held
		}
	}
	w.wanted[pod.UID] = r
	w.mu.Unlock()
	w.queue.Add(pod.UID)
}

// holdLeft is how much longer r is held; 0 or less: it is due. Called with mu.
func (w *writer) holdLeft(r *report) time.Duration {
	if r == nil || r.held.IsZero() {
		return 0
	}
	return min(time.Duration(len(w.wanted))*hold, longestHold) - time.Since(r.held)
}

// comingUp: the pod was not Ready and is not, and nothing in it has ended or failed.
func comingUp(old, now v1.PodStatus) bool {
	for _, s := range []v1.PodStatus{old, now} {
		if podReady(s) || s.Phase == v1.PodSucceeded || s.Phase == v1.PodFailed {
			return false
		}
	}
	if slices.ContainsFunc(now.Conditions, podoptions.IsStateCondition) { // others may wait for it to have started
		return false
	}
	for _, list := range [][]v1.ContainerStatus{now.InitContainerStatuses, now.ContainerStatuses} {
		for _, c := range list {
			waits := c.State.Waiting
			if c.State.Terminated != nil || c.RestartCount > 0 ||
				waits != nil && waits.Reason != "ContainerCreating" && waits.Reason != "PodInitializing" {
				return false
			}
		}
	}
	return true
}

// midOrder: an order is still being carried out, and nothing has changed that a client or a controller acts upon. A
// restart passes through several such states, and the write of its result would queue behind theirs.
func midOrder(pod *v1.Pod, old, now v1.PodStatus) bool {
	before, after := *pod, *pod
	before.Status, after.Status = old, now
	pending := false
	for _, c := range pod.Spec.Containers {
		was, is := podoptions.ReportOf(&before, c.Name), podoptions.ReportOf(&after, c.Name)
		state := podoptions.StateOf(&after, c.Name)
		if state.Pending != "" { // these are of the previous order
			was.Order, was.Restarts = is.Order, is.Restarts
		}
		if was != is || !sameState(podoptions.StateOf(&before, c.Name), state) {
			return false
		}
		pending = pending || state.Pending != ""
	}
	return pending && len(pod.Spec.InitContainers) == 0 && podReady(old) == podReady(now) && old.Phase == now.Phase &&
		slices.Equal(old.PodIPs, now.PodIPs)
}

// sameState compares times to the second, as the API has them.
func sameState(a, b podoptions.State) bool {
	same := a.Since.Unix() == b.Since.Unix()
	a.Since = b.Since
	return same && a == b
}

// progress counts the addresses that a pod has, and its containers that run.
func progress(s v1.PodStatus) int {
	n := len(s.PodIPs)
	for _, c := range slices.Concat(s.InitContainerStatuses, s.ContainerStatuses) {
		if c.State.Running != nil {
			n++
		}
	}
	return n
}

func podReady(s v1.PodStatus) bool {
	return slices.ContainsFunc(s.Conditions, func(c v1.PodCondition) bool {
		return c.Type == v1.PodReady && c.Status == v1.ConditionTrue
	})
}

func (w *writer) forget(uid types.UID) {
	w.mu.Lock()
	delete(w.wanted, uid)
	delete(w.written, uid)
	w.mu.Unlock()
	w.queue.Forget(uid)
}

func (w *writer) run(ctx context.Context) {
	stop := context.AfterFunc(ctx, w.queue.ShutDown)
	defer stop()
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for w.next(ctx) {
			}
		})
	}
	wg.Wait()
}

func (w *writer) next(ctx context.Context) bool {
	uid, quit := w.queue.Get()
	if quit {
		return false
	}
	defer w.queue.Done(uid)
	w.mu.Lock()
	r := w.wanted[uid]
	left := w.holdLeft(r)
	w.mu.Unlock()
	if r == nil {
		return true
	}
	if left > 0 {
		w.queue.AddAfter(uid, min(left, hold)) // the others may be up by then
		return true
	}
	call, cancel := context.WithTimeout(ctx, rewriteExpiry)
	defer cancel()
	err := w.write(call, r)
	if err != nil && ctx.Err() == nil {
		if w.queue.NumRequeues(uid) == 0 {
			w.log.Warn("write pod status", "pod", r.namespace+"/"+r.name, "err", err)
		}
		w.queue.AddRateLimited(uid)
		return true
	}
	w.queue.Forget(uid)
	w.mu.Lock()
	if w.wanted[uid] == r {
		delete(w.wanted, uid)
	}
	w.mu.Unlock()
	return true
}

func (w *writer) write(ctx context.Context, r *report) error {
	base, err := w.base(ctx, r)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if base.UID != r.uid {
		return nil // another pod of that name; ours is gone
	}
	answer, err := w.change(ctx, base, r.status)
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case apierrors.IsConflict(err):
		w.mu.Lock()
		delete(w.written, r.uid)
		w.mu.Unlock()
		return err
	case err != nil:
		return err
	case answer != nil:
		w.mu.Lock()
		w.written[r.uid] = answer
		w.mu.Unlock()
	}
	if r.remove {
		return w.remove(ctx, r)
	}
	return nil
}

// change gives a pod that status, and returns it as the API has it then; nil: it had it already. What others have written
// since base stays. A pod's first status is all new, so it is sent whole, which is cheaper than a patch.
func (w *writer) change(ctx context.Context, base *v1.Pod, status v1.PodStatus) (*v1.Pod, error) {
	pods := w.client.CoreV1().Pods(base.Namespace)
	if base.Status.StartTime == nil && status.StartTime != nil && base.ResourceVersion != "" {
		whole := *base
		whole.Status, whole.ManagedFields = status, nil // the API takes those that it has
		if answer, err := pods.UpdateStatus(ctx, &whole, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			return answer, err
		}
	}
	patch, err := statusPatch(base.UID, base.Status, status)
	if err != nil || patch == nil {
		return nil, err
	}
	return pods.Patch(ctx, base.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
}

// remove deletes the object for good, as only the peer that ran the pod may.
func (w *writer) remove(ctx context.Context, r *report) error {
	now := int64(0)
	err := w.client.CoreV1().Pods(r.namespace).Delete(ctx, r.name, metav1.DeleteOptions{
		GracePeriodSeconds: &now,
		Preconditions:      metav1.NewUIDPreconditions(string(r.uid)),
	})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// base is the newest state of the object that is known here: the informer's or the
// answer to the last write, whichever is newer; asked for if that cannot be told.
func (w *writer) base(ctx context.Context, r *report) (*v1.Pod, error) {
	cached, err := w.pods.Pods(r.namespace).Get(r.name)
	if err != nil || cached.UID != r.uid {
		return cached, err // the informer once had it, so it is gone, and a peer is forbidden to ask for it
	}
	w.mu.Lock()
	written := w.written[r.uid]
	w.mu.Unlock()
	if written == nil {
		return cached, nil
	}
	have, err1 := strconv.ParseUint(cached.ResourceVersion, 10, 64)
	sent, err2 := strconv.ParseUint(written.ResourceVersion, 10, 64)
	switch {
	case err1 != nil || err2 != nil:
		return w.client.CoreV1().Pods(r.namespace).Get(ctx, r.name, metav1.GetOptions{})
	case have >= sent:
		return cached, nil
	}
	return written, nil
}

// statusPatch is what changes old to new, with the UID as a precondition; nil: nothing.
func statusPatch(uid types.UID, old, new v1.PodStatus) ([]byte, error) {
	before, err := json.Marshal(v1.Pod{Status: old})
	if err != nil {
		return nil, fmt.Errorf("encode status: %w", err)
	}
	after, err := json.Marshal(v1.Pod{ObjectMeta: metav1.ObjectMeta{UID: uid}, Status: new})
	if err != nil {
		return nil, fmt.Errorf("encode status: %w", err)
	}
	patch, err := strategicpatch.CreateTwoWayMergePatch(before, after, v1.Pod{})
	if err != nil {
		return nil, fmt.Errorf("compare status: %w", err)
	}
	if bytes.Equal(patch, fmt.Appendf(nil, `{"metadata":{"uid":%q}}`, uid)) {
		return nil, nil
	}
	return patch, nil
}
