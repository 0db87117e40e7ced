package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
)

// quietWait is how long a pod waits before it says for what. Most waits are shorter, and would cost two writes.
const quietWait = 2 * time.Second

func allPodsOf(f informers.SharedInformerFactory) cache.SharedIndexInformer {
	return f.Core().V1().Pods().Informer()
}

func isGated(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && pod.DeletionTimestamp == nil && podoptions.Gated(&pod.Spec)
}

// gatekeeper lifts [podoptions.Gate] from the pods whose dependencies are there.
type gatekeeper struct {
	*env
	writer kubernetes.Interface
	events record.EventRecorder
	timer  *time.Timer // wakes when a wait is to be told, or may be over
	// outages has, by gated pod, when it last waited with a peer that was awaited after an outage.
	outages map[types.UID]time.Time
}

func runGates(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w := newWaker()
	watched := []cache.SharedIndexInformer{allPodsOf(e), deploymentsOf(e), replicaSetsOf(e), daemonSetsOf(e), jobsOf(e)}
	for _, informer := range watched {
		if err := w.on(informer); err != nil {
			return err
		}
	}
	members, cancel := e.cfg.Members.Subscribe()
	defer cancel()
	if err := e.synced(ctx, watched...); err != nil {
		return err
	}
	events, stopEvents := newRecorder(client, "dependencies")
	defer stopEvents()
	g := &gatekeeper{
		env: e, writer: client, timer: time.AfterFunc(time.Hour, w.wake),
		events: events,
	}
	defer g.timer.Stop()
	e.loop(ctx, w, members, rareTick, g.reconcile)
	return nil
}

func (g *gatekeeper) reconcile(ctx context.Context) error {
	pods, err := g.Core().V1().Pods().Lister().List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	byNamespace := map[string]dependencies{}
	before := g.outages
	g.outages = map[types.UID]time.Time{}
	var errs []error
	for _, pod := range pods {
		if !isGated(pod) {
			continue
		}
		if time.Since(pod.CreationTimestamp.Time) <= resumeWait { // later, no wait ends by time alone
			g.timer.Reset(quietWait)
		}
		s, known := byNamespace[pod.Namespace]
		if !known {
			if s, err = g.snapshot(pod.Namespace); err != nil {
				return err
			}
			byNamespace[pod.Namespace] = s
		}
		if slices.ContainsFunc(s.pods, s.isSettling) {
			g.timer.Reset(settling / 8)
		}
		if err := g.carryOut(ctx, pod, g.decide(s, pod, before[pod.UID])); err != nil && !stale(err) {
			errs = append(errs, fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, err))
		}
	}
	return errors.Join(errs...)
}

// decide gives a pod that takes over after an outage the patience of a reboot. awaited is its entry of outages.
func (g *gatekeeper) decide(s dependencies, pod *corev1.Pod, awaited time.Time) decision {
	if s.awaitsPeer() {
		awaited = s.now
	}
	if awaited.IsZero() || !takesOver(pod) {
		return s.decide(pod)
	}
	g.outages[pod.UID] = awaited
	g.timer.Reset(quietWait)
	return s.decideWith(pod, patience{resumes: true, waited: s.now.Sub(awaited), booted: true})
}

// snapshot is taken after the gated pods were listed. So it has what was written to a Deployment before theirs.
func (g *gatekeeper) snapshot(namespace string) (dependencies, error) {
	s, every := dependencies{members: g.cfg.Members.Snapshot(), now: time.Now()}, labels.Everything()
	var errs [5]error
	s.deployments, errs[0] = g.Apps().V1().Deployments().Lister().Deployments(namespace).List(every)
	s.sets, errs[1] = g.Apps().V1().ReplicaSets().Lister().ReplicaSets(namespace).List(every)
	s.daemonSets, errs[2] = g.Apps().V1().DaemonSets().Lister().DaemonSets(namespace).List(every)
	s.jobs, errs[3] = g.Batch().V1().Jobs().Lister().Jobs(namespace).List(every)
	s.pods, errs[4] = g.Core().V1().Pods().Lister().Pods(namespace).List(every)
	if err := errors.Join(errs[:]...); err != nil {
		return s, fmt.Errorf("list the workloads of %s: %w", namespace, err)
	}
	return s, nil
}

func (g *gatekeeper) carryOut(ctx context.Context, pod *corev1.Pod, d decision) error {
	if d.waits != "" {
		return g.tell(ctx, pod, d.waits)
	}
	for _, job := range d.jobs { // one may run again or have been replaced, and the informer may be late
		now, err := g.writer.BatchV1().Jobs(job.Namespace).Get(ctx, job.Name, metav1.GetOptions{})
		if err != nil || now.UID != job.UID || now.Annotations[rerun.Annotation] != job.Annotations[rerun.Annotation] {
			return err
		}
	}
	_, err := g.writer.CoreV1().Pods(pod.Namespace).
		Patch(ctx, pod.Name, types.StrategicMergePatchType, []byte(podoptions.LiftGate), metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("lift its gate: %w", err)
	}
	if len(d.without) > 0 {
		g.events.Eventf(pod, corev1.EventTypeWarning, "DependencyMissing", "The pod starts without %s", strings.Join(d.without, "; "))
	}
	return nil
}

// tell puts what a pod waits for into its condition PodScheduled, and into an event.
func (g *gatekeeper) tell(ctx context.Context, pod *corev1.Pod, waits string) error {
	if podoptions.Waits(pod) == waits || time.Since(pod.CreationTimestamp.Time).Abs() < quietWait {
		return nil
	}
	pod = pod.DeepCopy()
	podutil.UpdatePodCondition(&pod.Status, &corev1.PodCondition{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonSchedulingGated, Message: waits,
	})
	if _, err := g.writer.CoreV1().Pods(pod.Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("say for what it waits: %w", err)
	}
	g.events.Event(pod, corev1.EventTypeNormal, "WaitingForDependency", "The pod "+waits)
	return nil
}
