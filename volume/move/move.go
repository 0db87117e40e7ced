// Package move moves a replicated volume to another peer, with the pods that use it and their other replicated volumes.
// It asks for that through the API, evicts the pods and waits; the peers hand the data over (volume/lifecycle).
// `rookery volumes move` and peer/storage call it.
package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/internal/claims"
)

// Move is the move of one claim's volume. All exported fields are required.
type Move struct {
	API              kubernetes.Interface
	Out              io.Writer // is told each step, for a person
	Namespace, Claim string
	To               string // the peer

	evicted bool // a pod has been evicted, so its successor may be bound to the target
	stays   bool // a successor is bound to another peer, and the volumes follow that
}

// Run moves the volume and returns when it is on the other peer. If it fails or ctx ends, the move is called off as far
// as that is still possible, and the error says where the volumes are. A Move is run once.
func (m *Move) Run(ctx context.Context) error {
	g, err := m.check(ctx)
	if err != nil {
		return err
	}
	volumes := g.VolumesOff(m.To)
	if len(volumes)+len(g.PodsOff(m.To)) == 0 {
		fmt.Fprintf(m.Out, "The volume of claim %s is on %s already.\n", m.Claim, m.To)
		return nil
	}
	m.announce(g)
	if err := m.move(ctx, volumes); err != nil {
		return m.callOff(ctx, volumes, err)
	}
	return nil
}

// announce says what moves, if that is more than the one volume and its one pod.
func (m *Move) announce(g claims.Group) {
	if len(g.Volumes) < 2 && len(g.Pods) < 2 {
		return
	}
	fmt.Fprintf(m.Out, "These are used together, so they all move to %s:\n", m.To)
	for _, v := range g.Volumes {
		fmt.Fprintf(m.Out, "  claim %s\n", v.Claim)
	}
	for _, pod := range g.Pods {
		fmt.Fprintf(m.Out, "  pod %s\n", pod.Name)
	}
}

// move sets the target of the volumes, evicts the group's pods, and waits.
func (m *Move) move(ctx context.Context, volumes []claims.Claimed) error {
	for _, v := range volumes {
		if _, err := claims.Annotate(ctx, m.API, v.PV.Name, volume.TargetAnnotation, &m.To); err != nil {
			return fmt.Errorf("ask for the volume of claim %s to move: %w", v.Claim, err)
		}
	}
	g, err := m.group(ctx) // again: until the targets were set, new pods could join the old ones
	if err == nil {
		err = g.CanMove(m.To)
	}
	if err != nil {
		return err
	}
	evicted := map[types.UID]bool{}
	for _, pod := range g.PodsOff(m.To) {
		fmt.Fprintf(m.Out, "Pod %s ends on %s.\n", pod.Name, pod.Spec.NodeName)
		if err := claims.Evict(ctx, m.API, m.Out, &pod); err != nil {
			return err
		}
		evicted[pod.UID], m.evicted = true, true
	}
	return m.wait(ctx, volumes, evicted)
}

// wait returns when the volumes are on the peer, or when a new pod shows that they will not stay there.
func (m *Move) wait(ctx context.Context, volumes []claims.Claimed, evicted map[types.UID]bool) error {
	for left := volumes; len(left) > 0; {
		if err := m.checkSuccessors(ctx, volumes, evicted); err != nil {
			return err
		}
		var still []claims.Claimed
		for _, v := range left {
			pv, err := m.API.CoreV1().PersistentVolumes().Get(ctx, v.PV.Name, metav1.GetOptions{})
			switch {
			case err != nil:
				return fmt.Errorf("read the volume of claim %s: %w", v.Claim, err)
			case volume.Home(pv) == m.To:
				fmt.Fprintf(m.Out, "The volume of claim %s is on %s now, with all that was written.\n", v.Claim, m.To)
			default:
				still = append(still, v)
			}
		}
		if left = still; len(left) > 0 && claims.Pause(ctx, claims.Poll) != nil {
			return ctx.Err()
		}
	}
	return nil
}

// checkSuccessors is an error if the scheduler has put a new pod of the volumes on another peer than the target.
func (m *Move) checkSuccessors(ctx context.Context, volumes []claims.Claimed, evicted map[types.UID]bool) error {
	pods, err := claims.UnfinishedPods(ctx, m.API, m.Namespace)
	for _, pod := range pods {
		node, used := pod.Spec.NodeName, claims.OfPod(&pod)
		if node == "" || node == m.To || evicted[pod.UID] || pod.DeletionTimestamp != nil {
			continue
		}
		if slices.ContainsFunc(volumes, func(v claims.Claimed) bool { return slices.Contains(used, v.Claim) }) {
			m.stays = true
			if err := m.checkTarget(ctx); err != nil {
				return fmt.Errorf("pod %s is on %s instead: %w", pod.Name, node, err)
			}
			return fmt.Errorf("the scheduler has put pod %s on %s: see whether %s has room for it, and suits its "+
				"nodeSelector, affinity and tolerations", pod.Name, node, m.To)
		}
	}
	return err
}

var errTimeout = errors.New("--timeout is over: `rookery volumes` shows whether the other peer has a copy yet")

// callOff takes the targets back, so that the move does not happen some time later. It returns cause, with what
// became of the volumes.
func (m *Move) callOff(ctx context.Context, volumes []claims.Claimed, cause error) error {
	switch {
	case ctx.Err() == nil || !errors.Is(cause, ctx.Err()):
	case errors.Is(cause, context.Canceled):
		cause = errors.New("interrupted")
	default:
		cause = errTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claims.UndoTime)
	defer cancel()
	var lines []string
	for _, v := range volumes {
		pv, err := claims.Annotate(ctx, m.API, v.PV.Name, volume.TargetAnnotation, nil)
		if err != nil {
			lines = append(lines, fmt.Sprintf("The volume of claim %s may still move (%v): `rookery annotate pv %s %s-` "+
				"prevents that.", v.Claim, err, v.PV.Name, volume.TargetAnnotation))
			continue
		}
		lines = append(lines, fmt.Sprintf("The volume of claim %s is on %s.", v.Claim, volume.Home(pv)))
	}
	if cause == errTimeout {
		cause = errors.Join(cause, m.checkTarget(ctx))
	}
	if m.evicted && !m.stays {
		return fmt.Errorf("%w\n%s\nThe move is no longer asked for, but it may still happen: pods have ended, and volumes "+
			"follow their successors, which may be on %s already. `rookery volumes` shows where they end up, "+
			"and `rookery volumes move` brings them back", cause, strings.Join(lines, "\n"), m.To)
	}
	return fmt.Errorf("%w\nThe move is called off; volumes follow their pods.\n%s", cause, strings.Join(lines, "\n"))
}
