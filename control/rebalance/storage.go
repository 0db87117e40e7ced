package rebalance

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// storage is what a pod's volumes mean for a move.
type storage struct {
	fixed      string // why the pod never moves
	oneWriter  string // a claim that one machine at a time may have
	replicated []*corev1.PersistentVolume
}

func (c *cluster) storageOf(pod *corev1.Pod) (s storage) {
	for _, v := range pod.Spec.Volumes {
		switch {
		case v.HostPath != nil:
			s.fixed = fmt.Sprintf("its hostPath volume %s is on this machine", v.Name)
		case claimref.Named(&v) != "":
			c.addClaim(&s, pod, claimref.Named(&v))
		}
	}
	return s
}

func (c *cluster) addClaim(s *storage, pod *corev1.Pod, ref string) {
	namespace, name := claimref.Split(ref, pod.Namespace)
	claim, pv := c.claim(namespace + "/" + name)
	switch {
	case pv == nil:
		s.fixed = fmt.Sprintf("claim %s has no volume, or is being deleted", name)
		return
	case volume.Kind(pv) == volume.KindReplicated:
		s.replicated = append(s.replicated, pv)
		if f := folder.StatusOf(claim); f.State == folder.Attached && f.Peer == pod.Spec.NodeName {
			s.fixed = fmt.Sprintf("its live folder %s is on this machine", f.Path)
		}
	case volume.Kind(pv) == volume.KindLocal || pv.Spec.NodeAffinity != nil || pv.Spec.HostPath != nil || pv.Spec.Local != nil:
		s.fixed = fmt.Sprintf("the volume of claim %s is on this machine only", alias.InProject(claim))
		return
	case slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany), slices.Contains(claim.Spec.AccessModes, corev1.ReadOnlyMany):
		return
	}
	s.oneWriter = alias.InProject(claim)
	if other := find(c.pods, func(o *corev1.Pod) bool { return o != pod && claimref.Uses(o, namespace, name) }); other != nil {
		s.fixed = fmt.Sprintf("it shares claim %s with pod %s: `rookery volumes move` moves them together", s.oneWriter, other.Name)
	}
}

// takenBy says why a node cannot have the volumes. The error reads after the node's name.
func (s storage) takenBy(node string) error {
	for _, pv := range s.replicated {
		if slices.Contains(volume.RecordOf(pv, nil).Refusing, node) {
			return errors.New("cannot be sent its volume (`rookery status` says why)")
		}
	}
	return nil
}

// copied tells whether a node has a volume, or a copy of it that is in sync.
func copied(pv *corev1.PersistentVolume, node string) bool {
	return volume.Home(pv) == node || slices.Contains(volume.RecordOf(pv, nil).InSync, node)
}

// missingImage returns an image of the pod that the node does not list, and whether one of those may not be pulled.
func missingImage(pod *corev1.Pod, node *corev1.Node) (image string, never bool) {
	need := func(name string, policy corev1.PullPolicy) {
		if !never && !placement.HasImage(node, name) {
			image, never = name, policy == corev1.PullNever
		}
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		need(c.Image, c.ImagePullPolicy)
	}
	for _, v := range pod.Spec.Volumes {
		if v.Image != nil {
			need(v.Image.Reference, v.Image.PullPolicy)
		}
	}
	return image, never
}
