// Package placement answers "could this pod run on that node?" without the scheduler, which runs on the leader only and
// only for pods that exist. It is asked ahead: where images are needed, what would survive the loss of a machine, and
// where a pod could be moved.
//
// It applies the scheduler's hard rules; only [Site.NoWorse] is about preferences. It does not know volumes and does not preempt.
package placement

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
)

// Suits says why the pod may not be put on the node, whatever else runs there; nil if it may. The error reads after the
// node's name: "h2 is cordoned". The node that the pod has now is not looked at.
func Suits(pod *corev1.Pod, node *corev1.Node) error {
	cordon := &corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	if node.Spec.Unschedulable && !corehelpers.TolerationsTolerateTaint(klog.Background(), pod.Spec.Tolerations, cordon, true) {
		return errors.New("is cordoned")
	}
	if !selects(pod, node) {
		return errors.New("does not match its node selector or affinity")
	}
	if _, err := OnLANs(pod, node); err != nil {
		return err
	}
	if taint, found := untolerated(pod, node); found {
		return fmt.Errorf("has the taint %s", taint.Key)
	}
	return nil
}

// selects reports whether the pod's node selector and required affinity take the node. Terms that cannot be parsed take none.
func selects(pod *corev1.Pod, node *corev1.Node) bool {
	matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node)
	return matches && err == nil
}

func untolerated(pod *corev1.Pod, node *corev1.Node) (corev1.Taint, bool) {
	hard := func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }
	return corehelpers.FindMatchingUntoleratedTaint(klog.Background(), node.Spec.Taints, pod.Spec.Tolerations, hard, true)
}
