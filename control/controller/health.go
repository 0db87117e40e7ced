package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"
)

// health carries out what [decide] says.
type health struct {
	*env
	nodes  corelisters.NodeLister
	pods   cache.Indexer
	wake   waker
	triage func() triage
	events record.EventRecorder
	// dropped is, by node, the fraction of a second that the API has dropped from the time of its taint [unreachable].
	dropped map[string]time.Duration
}

// runHealth keeps Nodes in step with gossip.
func runHealth(ctx context.Context, e *env) error {
	nodes, pods := e.Core().V1().Nodes(), e.Core().V1().Pods()
	if err := indexPodsByNode(pods.Informer()); err != nil {
		return err
	}
	w := newWaker()
	_, err := pods.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{DeleteFunc: func(obj any) {
		if pod, is := obj.(*corev1.Pod); is && disrupted(pod) { // that may end the reprieve of others
			w.wake()
		}
	}})
	if err := errors.Join(err, w.on(nodes.Informer())); err != nil {
		return err
	}
	members, cancel := e.cfg.Members.Subscribe()
	defer cancel()
	claims, volumes := e.Core().V1().PersistentVolumeClaims(), e.Core().V1().PersistentVolumes()
	synced := e.synced(ctx, nodes.Informer(), pods.Informer(), claims.Informer(), volumes.Informer())
	if err := errors.Join(synced, w.on(volumes.Informer())); err != nil {
		return err
	}
	events, stop := newRecorder(e.client, "taint-eviction-controller")
	defer stop()
	h := &health{
		env: e, nodes: nodes.Lister(), pods: pods.Informer().GetIndexer(), wake: w, events: events,
		dropped: map[string]time.Duration{},
	}
	h.triage = func() triage {
		t := triage{claims: claims.Lister(), volumes: volumes.Lister()}
		t.nodes, _ = nodes.Lister().List(labels.Everything()) // a cache does not fail
		t.pods, _ = pods.Lister().List(labels.Everything())
		return t
	}
	defer time.AfterFunc(time.Until(e.began.Add(e.cfg.Settle)), w.wake).Stop()
	e.loop(ctx, w, members, tick, h.reconcile)
	return nil
}

func (h *health) reconcile(ctx context.Context) error {
	nodes, err := h.nodes.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list nodes: %w", err)
	}
	now := time.Now()
	verdicts := decide(nodes, h.cfg.Members.Snapshot(), tenure{began: h.began, settle: h.cfg.Settle}, now)
	var errs []error
	for _, node := range nodes {
		if err := h.carryOut(ctx, node, verdicts[node.Name]); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("node %s: %w", node.Name, err))
		}
	}
	return errors.Join(errs...)
}

// stale tells errors that mean that what was seen is out of date. The change
// itself will wake the loop.
func stale(err error) bool { return apierrors.IsConflict(err) || apierrors.IsNotFound(err) }

// carryOut does the most urgent thing first: endpoints go with the pods'
// readiness, then nothing new is placed there, then what is there is evicted.
func (h *health) carryOut(ctx context.Context, node *corev1.Node, v verdict) error {
	if v.remove {
		return h.remove(ctx, node)
	}
	if v.conditions != nil {
		updated := node.DeepCopy()
		updated.Status.Conditions = v.conditions
		fresh, err := h.client.CoreV1().Nodes().UpdateStatus(ctx, updated, metav1.UpdateOptions{})
		if err != nil {
			return fmt.Errorf("set conditions: %w", err)
		}
		node = fresh
		h.logger.Warn("node is unreachable", "node", node.Name)
	}
	if v.retaint {
		updated := node.DeepCopy()
		updated.Spec.Taints = v.taints
		fresh, err := h.client.CoreV1().Nodes().Update(ctx, updated, metav1.UpdateOptions{})
		if err != nil {
			return fmt.Errorf("set taints: %w", err)
		}
		node = fresh // tolerations count from the taint; the condition may be from before an outage of the whole site
		delete(h.dropped, node.Name)
		if i := slices.IndexFunc(v.taints, unreachable); i >= 0 && v.taints[i].TimeAdded != nil {
			h.dropped[node.Name] = time.Duration(v.taints[i].TimeAdded.Nanosecond())
		}
		h.logger.Info("node is tainted anew", "node", node.Name, "taints", len(v.taints))
	}
	if !v.silence && !v.mute {
		return h.reclaim(ctx, node)
	}
	pods, err := podsOn(h.pods, node.Name)
	t, unready := h.triage(), slices.Clone(pods)
	stays := func(pod *corev1.Pod) bool {
		reprieve := t.reprieve(pod) // the replacer ends those of fenced pods, if it runs
		return reprieve == untilPlaceable || reprieve != noReprieve && h.cfg.Leases != nil ||
			v.mute && pod.DeletionTimestamp != nil
	}
	if v.unfit {
		unready, stays = slices.DeleteFunc(unready, t.serves), t.stays
	} else if v.mute {
		unready = nil
	}
	peer := h.cfg.Members.Snapshot()[node.Name]
	leaving := slices.DeleteFunc(pods, func(pod *corev1.Pod) bool { return stays(pod) || t.awaitsVolume(pod, peer) })
	return errors.Join(err,
		eachPod(ctx, unready, func(pod *corev1.Pod) error { return h.silence(ctx, pod, v.unfit) }),
		eachPod(ctx, leaving, func(pod *corev1.Pod) error { return h.evict(ctx, node, pod) }))
}

// eachPod calls write for several pods at once, so that they share the syncs of the Raft log. One that fails holds up no other.
func eachPod(ctx context.Context, pods []*corev1.Pod, write func(*corev1.Pod) error) error {
	const atOnce = 16
	errs := make([]error, len(pods))
	workqueue.ParallelizeUntil(ctx, atOnce, len(pods), func(i int) { errs[i] = write(pods[i]) })
	return errors.Join(errs...)
}

func (h *health) remove(ctx context.Context, node *corev1.Node) error {
	same := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &node.UID}}
	if err := h.client.CoreV1().Nodes().Delete(ctx, node.Name, same); err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	h.logger.Info("node is deleted, its peer has no record any more", "node", node.Name)
	return nil
}

// silence sets a pod of a lost node not Ready, so that its endpoints go at
// once; the agent will say otherwise when it is back.
func (h *health) silence(ctx context.Context, pod *corev1.Pod, unfit bool) error {
	updated := silenced(pod, time.Now())
	if updated == nil {
		return nil
	}
	for i := 0; unfit && i < len(updated.Status.ContainerStatuses); i++ { // a daemon that only restarts adopts these
		updated.Status.ContainerStatuses[i].Ready = false
	}
	if _, err := h.client.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, updated, metav1.UpdateOptions{}); err != nil && !stale(err) {
		return fmt.Errorf("set pod %s/%s not ready: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// silenced is pod with Ready=False; nil if it is not Ready anyway.
func silenced(pod *corev1.Pod, now time.Time) *corev1.Pod {
	for i, c := range pod.Status.Conditions {
		if c.Type != corev1.PodReady || c.Status != corev1.ConditionTrue {
			continue
		}
		updated := pod.DeepCopy()
		ready := &updated.Status.Conditions[i]
		ready.Status, ready.LastTransitionTime = corev1.ConditionFalse, metav1.NewTime(now)
		ready.Reason, ready.Message = reasonUnknown, "its peer is unreachable, or cannot do its work"
		return updated
	}
	return nil
}
