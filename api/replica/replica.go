// Package replica is the identity that a container of a workload has under Docker: a number and an ID, which outlast
// its runs and its pods. The leader numbers new pods with options; Compose and Docker's API read the numbers.
package replica

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// NumberAnnotation of a pod has its number among the pods of its controller, from 1. On a claim, it says whose it is.
	NumberAnnotation = "rookery.io/replica"
	// LineageAnnotation of a pod replaces its controller in its IDs. Earlier versions ran a Job again by replacing it.
	LineageAnnotation = "rookery.io/lineage"
)

// Replica is a pod in its place among those of a workload.
type Replica struct {
	Pod    *v1.Pod
	Number int
	// Outgoing says that a newer pod has the number too, as during an update. That one has the name.
	Outgoing bool
}

// Of returns the replicas of one workload, by number and the outgoing ones last. It leaves out a pod that has failed or
// terminates once its controller has made the next with its number. Pods that have none, as those of
// earlier versions, get the free numbers by age.
func Of(pods []*v1.Pod) (all []Replica) {
	byOwner := map[types.UID][]*v1.Pod{}
	for _, pod := range pods {
		byOwner[ownerOf(pod)] = append(byOwner[ownerOf(pod)], pod)
	}
	for siblings := range maps.Values(byOwner) {
		all = append(all, number(siblings)...)
	}
	slices.SortFunc(all, func(a, b Replica) int { return cmp.Or(a.Number-b.Number, rank(a.Pod)-rank(b.Pod), byAge(b.Pod, a.Pod)) })
	var named, outgoing []Replica
	for _, r := range all {
		if len(named) == 0 || named[len(named)-1].Number != r.Number {
			named = append(named, r)
		} else if Live(r.Pod) || !hasEnded(r.Pod) && ownerOf(r.Pod) != ownerOf(named[len(named)-1].Pod) {
			outgoing = append(outgoing, Replica{r.Pod, r.Number, true})
		}
	}
	return append(named, outgoing...)
}

// number numbers the pods of one controller. Those without a number that have failed or terminate begin at 1 again,
// since a pod that lives has usually taken their place.
func number(siblings []*v1.Pod) (all []Replica) {
	taken := [2]map[int]bool{{}, {}} // by rank
	for _, pod := range siblings {
		taken[rank(pod)][Number(pod)] = true
	}
	for _, pod := range slices.SortedFunc(slices.Values(siblings), byAge) {
		n := Number(pod)
		if n == 0 && (Live(pod) || pod.DeletionTimestamp != nil) {
			n = Free(taken[rank(pod)])
			taken[rank(pod)][n] = true
		}
		all = append(all, Replica{Pod: pod, Number: max(n, 1)})
	}
	return all
}

// Free returns the lowest number that is not taken.
func Free(taken map[int]bool) int {
	n := 1
	for taken[n] {
		n++
	}
	return n
}

// Number returns what [NumberAnnotation] says; 0 if the pod has no valid one.
func Number(pod *v1.Pod) int {
	n, err := strconv.ParseUint(pod.Annotations[NumberAnnotation], 10, 31)
	if err != nil {
		return 0
	}
	return int(n)
}

// Live tells whether a pod's controller counts it.
func Live(pod *v1.Pod) bool { return pod.DeletionTimestamp == nil && pod.Status.Phase != v1.PodFailed }

func hasEnded(pod *v1.Pod) bool {
	return pod.Status.Phase == v1.PodFailed && pod.DeletionTimestamp == nil
}

func rank(pod *v1.Pod) int {
	if Live(pod) {
		return 0
	}
	return 1
}

func byAge(a, b *v1.Pod) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}

// ownerOf is the UID of the pod's controller, or its own.
func ownerOf(pod *v1.Pod) types.UID {
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		return owner.UID
	}
	return pod.UID
}

// ID returns that of one of the replica's containers. It changes with the template, and when the workload is made anew.
func (r Replica) ID(container string) string {
	lineage := cmp.Or(r.Pod.Annotations[LineageAnnotation], string(ownerOf(r.Pod)))
	return ID(r.Pod.Namespace, lineage+r.Pod.Labels["controller-revision-hash"], r.Number, container)
}

// ID is [Replica.ID] for a replica that has no pod. lineage is the UID of the controller that would make it, unless its
// template has [LineageAnnotation].
func ID(namespace, lineage string, number int, container string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d/%s", namespace, lineage, number, container)))
}

// Name returns the name of a container of the replica, given that of the replica's number. As under Docker Compose, an
// outgoing one has its ID before it.
func (r Replica) Name(container, name string) string {
	if r.Outgoing {
		return fmt.Sprintf("%.12s_%s", r.ID(container), name)
	}
	return name
}
