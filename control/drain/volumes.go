package drain

import (
	"cmp"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

// Scope is what a drain was asked to do.
type Scope struct {
	Nodes  []string
	Pods   labels.Selector // the pods that are evicted
	DryRun bool            // no node was cordoned, and no pod evicted
	// IfAlone ends the reason of a volume that no other node can take: what else the user could do. It may be empty.
	IfAlone string
}

// State is what decides whether volumes can leave.
type State struct {
	Volumes []v1.PersistentVolume
	Nodes   []v1.Node
	Pods    []v1.Pod
	// Devices may be nil; then no node is known to take a pod with ResourceClaims.
	Devices placement.Devices
}

// site is what is left without a node.
func (s State) site(without string) *placement.Site {
	return placement.NewSite(pointers.To(s.Nodes), pointers.To(s.Pods)).WithDevices(s.Devices).Without(without)
}

// Outlook is what becomes of a volume or a pod on a drained node.
type Outlook string

// The outlooks.
const (
	Leaves Outlook = "leaves" // by itself
	Stays  Outlook = "stays"  // and is meant to
	Stuck  Outlook = "stuck"  // it should leave, and cannot
)

// Volume is one that is still on a drained node.
type Volume struct {
	Name    string  `json:"name"`            // of the PersistentVolume
	Claim   string  `json:"claim,omitempty"` // NAMESPACE/NAME
	Node    string  `json:"node"`
	Outlook Outlook `json:"outlook"`
	Why     string  `json:"why,omitempty"` // it stays, is stuck or waits, and what to do

	alias string // Claim for a person; may be empty
}

// Title names the volume for people.
func (v Volume) Title() string {
	if v.Claim == "" {
		return "volume " + v.Name
	}
	return "volume of claim " + cmp.Or(v.alias, v.Claim)
}

// Remaining returns the volumes that are on the drained nodes, sorted by their titles.
func (s Scope) Remaining(state State) (all []Volume) {
	for i := range state.Volumes {
		pv := &state.Volumes[i]
		if !s.Has(pv) {
			continue
		}
		r := Volume{Name: pv.Name, Node: volume.Home(pv)}
		if claim := pv.Spec.ClaimRef; claim != nil {
			r.Claim, r.alias = claim.Namespace+"/"+claim.Name, alias.ClaimOf(pv, "")
		}
		r.Outlook, r.Why = s.judge(pv, state)
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Volume) int { return cmp.Or(cmp.Compare(a.Title(), b.Title()), cmp.Compare(a.Name, b.Name)) })
	return all
}

// Has tells whether a volume has files on a drained node. One that awaits a backup has none yet.
func (s Scope) Has(pv *v1.PersistentVolume) bool {
	return slices.Contains(s.Nodes, volume.Home(pv)) && pv.Annotations[volume.AwaitsAnnotation] == ""
}

// judge says what becomes of a volume on a drained node, and why if it does not leave, or waits.
func (s Scope) judge(pv *v1.PersistentVolume, state State) (Outlook, string) {
	home := volume.Home(pv)
	if volume.Kind(pv) != volume.KindReplicated {
		return Stays, "it is a local volume, so its pods wait for that node (`rookery volumes export` saves its files)"
	}
	user := s.stayingUser(pv, state.Pods)
	at := slices.IndexFunc(state.Nodes, func(n v1.Node) bool { return n.Name == home })
	switch {
	case user != nil && !s.Pods.Matches(labels.Set(user.Labels)):
		return Stays, fmt.Sprintf("pod %s uses it, which --pod-selector leaves there", user.Name)
	case at < 0 || !isReady(state.Nodes[at]):
		return Stuck, fmt.Sprintf("%s is not Ready, so it cannot send its last changes: bring it back, "+
			"or fail over to a copy with `rookery peers remove %s` if it is gone for good", home, home)
	case !s.DryRun && !state.Nodes[at].Spec.Unschedulable:
		return Stuck, fmt.Sprintf("%s is not cordoned any more: drain it again", home)
	case s.lacksPool(pv, state.Nodes) != "":
		return Stuck, s.lacksPool(pv, state.Nodes)
	case user != nil:
		return Stuck, fmt.Sprintf("pod %s uses it and stays on the node: remove the pod from there (for a DaemonSet, "+
			"with a nodeSelector), and drain again", user.Name)
	case !slices.ContainsFunc(state.Nodes, s.takesOver):
		return Stuck, "no other node is Ready and schedulable: uncordon, start or add one, and drain again" + s.IfAlone
	}
	request, _ := Recorded(&state.Nodes[at])
	return Leaves, request.Refused[pv.UID]
}

// lacksPool says that the nodes which could take over cannot get a volume for lack of its pool; "": that is not so.
func (s Scope) lacksPool(pv *v1.PersistentVolume, nodes []v1.Node) string {
	r := volume.RecordOf(pv, nil)
	suits := func(n v1.Node) bool {
		return s.takesOver(n) && (slices.Contains(r.InSync, n.Name) || volume.Takes(&n, r.Pool) && !slices.Contains(r.Refusing, n.Name))
	}
	if r.Pool == "" || slices.ContainsFunc(nodes, suits) || !slices.ContainsFunc(nodes, s.takesOver) {
		return ""
	}
	return fmt.Sprintf("no other node has the pool %s with room for claim %s: see `rookery pools`, and drain again", r.Pool, r.Shown())
}

func (s Scope) takesOver(n v1.Node) bool {
	return isReady(n) && !n.Spec.Unschedulable && !slices.Contains(s.Nodes, n.Name)
}

// stayingUser returns a pod that uses a volume at its home and is not on its way out; nil: there is none.
func (s Scope) stayingUser(pv *v1.PersistentVolume, pods []v1.Pod) *v1.Pod {
	for _, pod := range usersAtHome(pv, pods) {
		owner := metav1.GetControllerOf(pod)
		evictable := s.Pods.Matches(labels.Set(pod.Labels)) && (owner == nil || owner.Kind != "DaemonSet")
		if !s.DryRun || !evictable {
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
		case claim == nil || pod.Spec.NodeName != volume.Home(pv):
		case pod.DeletionTimestamp != nil || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed:
		case claimref.Uses(pod, claim.Namespace, claim.Name):
			users = append(users, pod)
		}
	}
	return users
}

// LocalVolumeOf returns a local volume that ties a pod and its successors to one node; nil: there is none. That of an
// ephemeral volume does not: each pod gets a new one.
func LocalVolumeOf(pod *v1.Pod, pvs []*v1.PersistentVolume) *v1.PersistentVolume {
	for _, pv := range pvs {
		claim := pv.Spec.ClaimRef
		if claim == nil || claim.Namespace != pod.Namespace || pv.Status.Phase == v1.VolumeReleased ||
			volume.Home(pv) == "" || volume.Kind(pv) != volume.KindLocal {
			continue
		}
		if slices.ContainsFunc(pod.Spec.Volumes, func(v v1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim.Name
		}) {
			return pv
		}
	}
	return nil
}

func isReady(node v1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
		return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
	})
}
