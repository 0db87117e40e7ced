package main

import (
	"cmp"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/volume"
)

// drainScope is what a drain was asked to do.
type drainScope struct {
	nodes  []string
	pods   labels.Selector // the pods that are evicted
	dryRun bool            // no node was cordoned, and no pod evicted
}

// clusterState is what decides whether volumes can leave. It needs the pods of the drained nodes only.
type clusterState struct {
	volumes []v1.PersistentVolume
	nodes   []v1.Node
	pods    []v1.Pod
}

// outlook is what becomes of a volume on a drained node.
type outlook int

const (
	leaves outlook = iota // its peer hands it over by itself
	stays                 // and is meant to
	stuck                 // it should leave, and cannot
)

// remaining is a volume that is still on a drained node.
type remaining struct {
	name    string // of the PersistentVolume
	title   string // for people
	node    string
	outlook outlook
	why     string // it stays or is stuck, and what to do
}

// remaining returns the volumes that are on the drained nodes, sorted by their titles.
func (s drainScope) remaining(state clusterState) (all []remaining) {
	for i := range state.volumes {
		pv := &state.volumes[i]
		if !s.has(pv) {
			continue
		}
		r := remaining{name: pv.Name, title: "volume " + pv.Name, node: volume.Home(pv)}
		if claim := pv.Spec.ClaimRef; claim != nil {
			r.title = "volume of claim " + claim.Namespace + "/" + claim.Name
		}
		r.outlook, r.why = s.judge(pv, state)
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b remaining) int { return cmp.Or(cmp.Compare(a.title, b.title), cmp.Compare(a.name, b.name)) })
	return all
}

// has tells whether a volume has files on a drained node. One that awaits a backup has none yet.
func (s drainScope) has(pv *v1.PersistentVolume) bool {
	return slices.Contains(s.nodes, volume.Home(pv)) && pv.Annotations[volume.AwaitsAnnotation] == ""
}

// judge says what becomes of a volume on a drained node, and why if it does not leave.
func (s drainScope) judge(pv *v1.PersistentVolume, state clusterState) (outlook, string) {
	home := volume.Home(pv)
	if volume.Kind(pv) != volume.KindReplicated {
		return stays, "it is a local volume, so its pods wait for that node (`rookery volumes export` saves its files)"
	}
	user := s.stayingUser(pv, state.pods)
	at := slices.IndexFunc(state.nodes, func(n v1.Node) bool { return n.Name == home })
	takesOver := func(n v1.Node) bool { return isReady(n) && !n.Spec.Unschedulable && !slices.Contains(s.nodes, n.Name) }
	switch {
	case user != nil && !s.pods.Matches(labels.Set(user.Labels)):
		return stays, fmt.Sprintf("pod %s uses it, which --pod-selector leaves there", user.Name)
	case at < 0 || !isReady(state.nodes[at]):
		return stuck, fmt.Sprintf("%s is not Ready, so it cannot send its last changes: bring it back, or go on from "+
			"a copy with `rookery peers remove %s` if it is gone for good", home, home)
	case !s.dryRun && !state.nodes[at].Spec.Unschedulable:
		return stuck, fmt.Sprintf("%s is not cordoned any more: drain it again", home)
	case user != nil:
		return stuck, fmt.Sprintf("pod %s uses it and stays on the node: remove the pod from there (for a DaemonSet, "+
			"with a nodeSelector), and drain again", user.Name)
	case !slices.ContainsFunc(state.nodes, takesOver):
		return stuck, "no other node is Ready and schedulable: uncordon, start or add one, and drain again " +
			"(for a reboot the data can stay: --" + waitFlag + "=false)"
	}
	return leaves, ""
}

// stayingUser returns a pod that uses a volume at its home and is not on its way out; nil: there is none.
func (s drainScope) stayingUser(pv *v1.PersistentVolume, pods []v1.Pod) *v1.Pod {
	for _, pod := range usersAtHome(pv, pods) {
		owner := metav1.GetControllerOf(pod)
		evictable := s.pods.Matches(labels.Set(pod.Labels)) && (owner == nil || owner.Kind != "DaemonSet")
		if !s.dryRun || !evictable {
			return pod
		}
	}
	return nil
}

// usersAtHome returns the pods that use a volume at its home, and are neither terminating nor finished.
func usersAtHome(pv *v1.PersistentVolume, pods []v1.Pod) (users []*v1.Pod) {
	claim := pv.Spec.ClaimRef
	for i := range pods {
		pod := &pods[i]
		switch {
		case claim == nil || pod.Namespace != claim.Namespace || pod.Spec.NodeName != volume.Home(pv):
		case pod.DeletionTimestamp != nil || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed:
		case slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool { return volume.ClaimName(pod, &v) == claim.Name }):
			users = append(users, pod)
		}
	}
	return users
}

func isReady(node v1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
		return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
	})
}
