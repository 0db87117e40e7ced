package controller

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	workloadhealth "github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// isNumbered reports whether an object is a pod whose containers have a wanted state in its workload.
func isNumbered(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && replica.Number(pod) != 0 && pod.DeletionTimestamp == nil && !podutil.IsPodTerminal(pod)
}

// orderRepairer gives a container the order that its [replica.HaltedLabel] asks for. The API server normally writes
// that order, which has the user's timeout, so the repairer waits one tick before it writes a missing order.
type orderRepairer struct {
	*env
	writer  kubernetes.Interface
	missing map[missingOrder]bool // at the previous tick
}

type missingOrder struct {
	pod       types.UID
	container string
	verb      podoptions.Verb
	after     string // the ID of the container's last order
}

func runOrderRepairer(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	if err := e.synced(ctx, allPodsOf(e), deploymentsOf(e), replicaSetsOf(e), daemonSetsOf(e), jobsOf(e)); err != nil {
		return err
	}
	r := &orderRepairer{env: e, writer: client}
	e.loop(ctx, nil, nil, tick, r.reconcile)
	return nil
}

func (r *orderRepairer) reconcile(ctx context.Context) error {
	pods, err := r.Core().V1().Pods().Lister().List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list pods: %w", err)
	}
	before := r.missing
	r.missing = map[missingOrder]bool{}
	var errs []error
	for _, pod := range pods {
		for _, m := range r.missingOrders(pod) {
			if r.missing[m] = true; !before[m] {
				continue
			}
			order := podoptions.Order{ID: rand.String(10), Verb: m.verb}
			given, err := r.writer.CoreV1().Pods(pod.Namespace).
				Patch(ctx, pod.Name, types.MergePatchType, order.Patch(pod, m.container), metav1.PatchOptions{})
			if err == nil {
				pod = given
				r.logger.Info("gave a container its missing order", "namespace", pod.Namespace, "pod", pod.Name, "verb", m.verb)
			} else if !stale(err) {
				errs = append(errs, fmt.Errorf("%s container %s of pod %s/%s: %w", m.verb, m.container, pod.Namespace, pod.Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// missingOrders returns none for a pod of an earlier template. During an update, the label is that of the pod's successor.
func (r *orderRepairer) missingOrders(pod *corev1.Pod) (all []missingOrder) {
	if !isNumbered(pod) {
		return nil
	}
	workload, found := r.workloadOf(pod)
	if !found {
		return nil
	}
	for _, c := range pod.Spec.Containers {
		verb := replica.Due(pod, workload, c.Name)
		if verb == "" {
			continue
		}
		sets, _ := r.Apps().V1().ReplicaSets().Lister().ReplicaSets(pod.Namespace).List(labels.Everything()) // a cache cannot fail
		if _, current := workloadhealth.WorkloadOf(workload).Owns(pod, sets); current {
			all = append(all, missingOrder{pod.UID, c.Name, verb, podoptions.OrderOf(pod, c.Name).ID})
		}
	}
	return all
}

func (r *orderRepairer) workloadOf(pod *corev1.Pod) (workload metav1.Object, found bool) {
	var err error // a cache fails only if it has no such object
	switch kind, name := workloads.Of(pod); kind {
	case "Deployment":
		workload, err = r.Apps().V1().Deployments().Lister().Deployments(pod.Namespace).Get(name)
	case "DaemonSet":
		workload, err = r.Apps().V1().DaemonSets().Lister().DaemonSets(pod.Namespace).Get(name)
	case "Job":
		workload, err = r.Batch().V1().Jobs().Lister().Jobs(pod.Namespace).Get(name)
	}
	return workload, workload != nil && err == nil
}
