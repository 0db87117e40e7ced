package scheduler

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// onOneNode tells whether a claim is on a NAS, or will be, and may be mounted by one node at a time.
func (l *locality) onOneNode(namespace, name string) bool {
	claim, err := l.claims.PersistentVolumeClaims(namespace).Get(name)
	if err != nil {
		return false
	}
	if pv, err := l.volumes.Get(claim.Spec.VolumeName); err == nil {
		return nas.Holds(pv) && nas.OneNode(pv.Spec.AccessModes)
	}
	class, err := l.classes.Get(storagehelpers.GetPersistentVolumeClaimClass(claim))
	return err == nil && nas.Drives(class.Provisioner) && nas.OneNode(claim.Spec.AccessModes)
}

// joinUsers keeps a pod on the node that has mounted its ReadWriteOnce claims of a NAS. Any node could mount those, so
// nothing else would. A pod that is terminating counts: it may write until it is gone.
func (p *placement) joinUsers(pod *corev1.Pod, others []*corev1.Pod, onOneNode func(namespace, name string) bool) {
	for _, claim := range claimref.All(pod, pod.Namespace) {
		if !onOneNode(claimref.Split(claim, pod.Namespace)) {
			continue
		}
		for _, user := range others {
			node := user.Spec.NodeName
			if user.UID == pod.UID || node == "" || ended(user) || !claimref.Uses(user, pod.Namespace, claim) {
				continue
			}
			use := fmt.Sprintf("claim %s is used by pod %s on %s (only ReadWriteMany is for several machines)", claim, user.Name, node)
			if p.only == "" {
				p.only, p.why = node, use
			} else if p.only != node && p.wait == "" {
				p.wait = p.why + ", but " + use
			}
		}
	}
}

func ended(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}
