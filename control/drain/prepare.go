package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// copyAhead has the replicated volumes of pods copied to a node that can take them, before the pods are evicted. It
// adds to waits why some pods must not be evicted yet, and returns those that wait only for their copies. It is called
// until none waits. A pod that no node can take does not wait for a copy. state has the pods of all nodes.
func (s Scope) copyAhead(ctx context.Context, run *executor.Run, state State, pods []types.UID, waits map[types.UID]string) (
	copying []types.UID, failures error) {
	for _, g := range s.groups(state, pods) {
		to, why := s.plan(g, state)
		failures = errors.Join(failures, g.retarget(ctx, run, to))
		if why == "" {
			continue
		}
		for _, pod := range g.pods {
			if waits[pod.UID] = why; to != "" {
				copying = append(copying, pod.UID)
			}
		}
	}
	return copying, failures
}

// callOff ends the moves of the volumes that some pods still use, after a drain that has not evicted these.
func (s Scope) callOff(ctx context.Context, run *executor.Run, state State, pods []types.UID) (failures error) {
	for _, g := range s.groups(state, pods) {
		failures = errors.Join(failures, g.retarget(ctx, run, ""))
	}
	return failures
}

// Copying begins the reason of a pod that waits for nothing but the copy on a node.
const Copying = "it runs on while its volumes are copied to "

// group is replicated volumes and their pods, which can only leave a node together.
type group struct {
	volumes []*v1.PersistentVolume
	pods    []*v1.Pod // one may be listed for each of its volumes
}

// groups returns those on the drained nodes that have pods, all of which are to be evicted.
func (s Scope) groups(state State, evicted []types.UID) (all []group) {
	for _, pv := range pointers.To(state.Volumes) {
		if !s.Has(pv) || volume.Kind(pv) != volume.KindReplicated {
			continue
		}
		g := group{[]*v1.PersistentVolume{pv}, usersAtHome(pv, state.Pods)}
		all = slices.DeleteFunc(all, func(other group) bool {
			shares := slices.ContainsFunc(other.pods, func(pod *v1.Pod) bool { return slices.Contains(g.pods, pod) })
			if shares {
				g = group{slices.Concat(other.volumes, g.volumes), slices.Concat(other.pods, g.pods)}
			}
			return shares
		})
		all = append(all, g)
	}
	stays := func(pod *v1.Pod) bool { return !slices.Contains(evicted, pod.UID) }
	return slices.DeleteFunc(all, func(g group) bool { return len(g.pods) == 0 || slices.ContainsFunc(g.pods, stays) })
}

// plan returns the target that a group needs, and why its pods wait. Either may be "".
func (s Scope) plan(g group, state State) (to, why string) {
	for _, pv := range g.volumes {
		if err := volume.Restoring(pv); err != nil {
			return "", err.Error()
		}
		if why := s.lacksPool(pv, state.Nodes); why != "" {
			return "", why
		}
	}
	takers := s.takers(g, state)
	if len(takers) == 0 {
		return "", ""
	}
	to = slices.MaxFunc(takers, func(a, b string) int { return cmp.Compare(g.standing(a), g.standing(b)) })
	if g.standing(to) == inSync {
		return "", "" // the scheduler prefers such a node
	}
	for _, pv := range g.volumes {
		if pv.Annotations[volume.TargetAnnotation] != to || volume.CatchingUp(pv, to) {
			return to, Copying + to
		}
	}
	return to, ""
}

// takers returns the nodes that a group's volumes can be sent to now, and where its pods could run, sorted.
func (s Scope) takers(g group, state State) (names []string) {
	home := volume.Home(g.volumes[0])
	if !slices.ContainsFunc(state.Nodes, func(n v1.Node) bool { return n.Name == home && isReady(n) }) {
		return nil
	}
	site, pvs := state.site(home), pointers.To(state.Volumes)
	for _, node := range state.Nodes {
		unfit := func(pod *v1.Pod) bool { return site.Fits(pod, node.Name) != nil || LocalVolumeOf(pod, pvs) != nil }
		refuses := func(pv *v1.PersistentVolume) bool {
			return slices.Contains(volume.RecordOf(pv, nil).Refusing, node.Name)
		}
		if s.takesOver(node) && !slices.ContainsFunc(g.pods, unfit) && !slices.ContainsFunc(g.volumes, refuses) {
			names = append(names, node.Name)
		}
	}
	slices.Sort(names)
	return names
}

// What a node is to a group, from the worst destination to the best.
const (
	noCopy = iota
	catchingUp
	inSync
	target
)

func (g group) standing(node string) int {
	worst := inSync
	for _, pv := range g.volumes {
		switch {
		case pv.Annotations[volume.TargetAnnotation] == node:
			return target
		case !slices.Contains(volume.Copies(pv), node):
			worst = noCopy
		case volume.CatchingUp(pv, node):
			worst = min(worst, catchingUp)
		}
	}
	return worst
}

func (g group) retarget(ctx context.Context, run *executor.Run, to string) error {
	for _, pv := range g.volumes {
		if from := pv.Annotations[volume.TargetAnnotation]; from != to {
			if err := run.Retarget(ctx, pv.Name, from, to); err != nil {
				return fmt.Errorf("set the target of volume %s: %w", pv.Name, err)
			}
		}
	}
	return nil
}
