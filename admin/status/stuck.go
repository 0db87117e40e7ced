package status

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/volume"
)

// initialising names an init container of the pods that runs and is no sidecar; empty if there is none.
func (c comparison) initialising(pods []*corev1.Pod) string {
	for _, pod := range pods {
		for i, s := range pod.Status.InitContainerStatuses {
			if s.State.Running != nil && i < len(pod.Spec.InitContainers) && pod.Spec.InitContainers[i].RestartPolicy == nil {
				return fmt.Sprintf("%s waits for its init container %s", c.called(pod), s.Name)
			}
		}
	}
	return ""
}

// endedLately says why the newest pod of an owner has failed, if three have that were created in the last minutes.
func (c comparison) endedLately(of owner) string {
	failed := c.failedOf[of]
	if len(failed) < 3 {
		return ""
	}
	last := slices.MaxFunc(failed, func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return reasoned(c.called(last), last.Status.Reason, last.Status.Message)
}

// failedByOwner has the pods that were created lately and have failed, other than with their machine.
func failedByOwner(pods []*corev1.Pod, now time.Time) map[owner][]*corev1.Pod {
	all := map[owner][]*corev1.Pod{}
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodFailed && pod.DeletionTimestamp == nil && now.Sub(pod.CreationTimestamp.Time).Abs() < longTime &&
			pod.Status.Reason != "Terminated" && pod.Status.Reason != "NodeShutdown" {
			all[ownerOf(pod)] = append(all[ownerOf(pod)], pod)
		}
	}
	return all
}

// terminating tells whether a pod of the owner is within its grace period: its successor may wait for it.
func (c comparison) terminating(of owner) bool {
	return slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool {
		return pod.DeletionTimestamp != nil && pod.DeletionTimestamp.After(c.Now) && ownerOf(pod) == of
	})
}

// overdue names a pod of the owner that has outlasted its grace period on a peer, as a reason; "": there is none.
func (c comparison) overdue(of owner) string {
	for _, pod := range c.Pods {
		if at := pod.DeletionTimestamp; at != nil && !at.After(c.Now) && pod.Spec.NodeName != "" && ownerOf(pod) == of {
			return fmt.Sprintf("%s is stuck in Terminating on %s", c.called(pod), pod.Spec.NodeName)
		}
	}
	return ""
}

// stuck is the problem of the first of the pods that does not get on.
func (c comparison) stuck(pods []*corev1.Pod) (adminwire.Problem, bool) {
	for _, pod := range pods {
		if p, is := c.cordonedOff(pod); is {
			return p, true
		}
		if o, patience := c.trouble(pod); o.why != "" {
			if pv := c.volumeAway(pod); pv != nil && (pod.Spec.NodeName == "" || c.Alive(pod.Spec.NodeName) || health.Silenced(pod)) {
				o = obstacle{why: fmt.Sprintf("the files of its %s are on %s, which does not answer",
					c.claimCalled(pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name), volume.Home(pv))}
			}
			p := o.problem("pod "+pod.Name+": ", pod)
			cure := adminwire.Cure{Action: adminwire.CureDelete, Label: "Replace the pod", Object: objectOf("Pod", pod)}
			if s := c.serviceOf(pod); s.exists() {
				p, cure = s.problem(o, pod), startCure()
			}
			p.What = c.aliases().Quoted(pod.Namespace, p.What)
			if p.Patience = patience; o.reason == health.Exited {
				p.Cure = cure
			}
			return p, true
		}
	}
	return adminwire.Problem{}, false
}

// volumeAway is a volume of a pod whose files are on a peer that does not answer, or was removed; nil: it has none.
func (c comparison) volumeAway(pod *corev1.Pod) *corev1.PersistentVolume {
	for _, pv := range c.Volumes {
		claim, home := pv.Spec.ClaimRef, volume.Home(pv)
		if claim == nil || pv.Status.Phase == corev1.VolumeReleased || home == "" ||
			c.Alive(home) && slices.ContainsFunc(c.Nodes, func(n *corev1.Node) bool { return n.Name == home }) {
			continue
		}
		if slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return claimref.Key(claimref.Named(&v), pod.Namespace) == claim.Namespace+"/"+claim.Name
		}) {
			return pv
		}
	}
	return nil
}

// cordonedOff is the problem of a pod that has no node, because that of its local volume is cordoned, as after a drain.
func (c comparison) cordonedOff(pod *corev1.Pod) (adminwire.Problem, bool) {
	if pod.Spec.NodeName != "" {
		return adminwire.Problem{}, false
	}
	pv := drain.LocalVolumeOf(pod, c.Volumes)
	cordoned := func(n *corev1.Node) bool { return n.Name == volume.Home(pv) && n.Spec.Unschedulable && c.Alive(n.Name) }
	if pv == nil || !slices.ContainsFunc(c.Nodes, cordoned) {
		return adminwire.Problem{}, false
	}
	home := volume.Home(pv)
	return adminwire.Problem{
		What: fmt.Sprintf("%s: its %s is local to %s, which is cordoned", c.called(pod),
			c.claimCalled(pv.Spec.ClaimRef.Namespace, pv.Spec.ClaimRef.Name), home),
		Do: "to let " + home + " run pods again: `rookery uncordon " + home + "`", Patience: settleTime,
		Cure: adminwire.Cure{Action: adminwire.CureUncordon, Label: "Uncordon " + home, Object: adminwire.Object{Kind: "Peer", Name: home}},
	}, true
}

// trouble is why a pod does not get on, and how long that may pass by itself; zero: it runs, or takes its time.
func (c comparison) trouble(pod *corev1.Pod) (_ obstacle, patience time.Duration) {
	switch ready := podutil.IsPodReady(pod); {
	case podoptions.Done(pod):
		return obstacle{}, 0
	case c.pinnedAway(pod) != "":
		return obstacle{why: c.pinnedAway(pod)}, settleTime
	case pod.Spec.NodeName != "" && !c.Alive(pod.Spec.NodeName):
		return obstacle{why: "its peer " + pod.Spec.NodeName + " does not answer" + c.noRoomFor(pod)}, settleTime
	case pod.Spec.NodeName == "" && c.waitingClaim(pod) != nil:
		claim := c.waitingClaim(pod)
		return obstacle{reason: warned, why: reasoned("its claim "+claim.Name+" waits for its former data", c.warning(claim))}, settleTime
	case !ready && obstacleOf(pod).why != "":
		return obstacleOf(pod), settleTime
	case restarting(pod, c.Now) != "":
		return obstacle{reason: health.CrashLoop, why: restarting(pod, c.Now)}, settleTime
	case ready || !overdue(pod, c.Now):
		return obstacle{}, 0
	}
	why, patience := c.warning(pod), settleTime
	if why == "" && pod.Status.Phase == corev1.PodPending || warmingUp(pod) { // its image may be large, or its program slow
		patience = rebootTime
	}
	if why != "" {
		return obstacle{reason: warned, why: why}, patience
	}
	return unreadiness(pod), patience
}

// waitingClaim returns a claim of the pod that [volume.AwaitsFormerData], or nil.
func (c comparison) waitingClaim(pod *corev1.Pod) *corev1.PersistentVolumeClaim {
	return find(c.Claims, func(claim *corev1.PersistentVolumeClaim) bool {
		return volume.AwaitsFormerData(claim) && claim.Namespace == pod.Namespace &&
			slices.Contains(claimref.All(pod, pod.Namespace), claim.Name)
	})
}

// warmingUp tells whether the containers of a pod run for the first time, and it has not been Ready yet.
func warmingUp(pod *corev1.Pod) bool {
	ready := podutil.GetPodReadyCondition(pod.Status)
	return ready != nil && len(pod.Status.ContainerStatuses) > 0 && !slices.ContainsFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		return s.RestartCount > 0 || s.State.Running == nil || ready.LastTransitionTime.After(s.State.Running.StartedAt.Add(startTime))
	})
}

// restarting names a container that is between two crashes: it has ended several times, last after a short run, and
// has not run much longer since. One that has ended with its machine or its sandbox has not crashed.
func restarting(pod *corev1.Pod, now time.Time) string {
	_, sandbox := podutil.GetPodCondition(&pod.Status, corev1.PodReadyToStartContainers)
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		last := s.LastTerminationState.Terminated
		if podoptions.Crashes(pod, s) < 3 || s.State.Running == nil || last == nil || last.Reason == health.EndedWithSandbox ||
			sandbox != nil && !last.FinishedAt.After(sandbox.LastTransitionTime.Time) { // both are whole seconds
			continue
		}
		if ran := last.FinishedAt.Sub(last.StartedAt.Time); ran < longTime && now.Sub(s.State.Running.StartedAt.Time).Abs() < 2*ran+startTime {
			return fmt.Sprintf("%s has been restarted %d times, last after %s", s.Name, podoptions.Crashes(pod, s), ending(last))
		}
	}
	return ""
}
