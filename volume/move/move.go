// Package move moves a replicated volume to another peer, with the pods that use it and their other replicated volumes.
// It asks for that through the API, waits until the copies there are in sync, and only then evicts the pods; the peers
// hand the data over (volume/lifecycle). Package peer/storage runs it as an operation; drains and rebalancing set
// their targets through it.
package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/objects/claimref"
	"github.com/rundigitalplatform/rookery/internal/volume/claims"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Move is the move of one claim's volume. All exported fields are required.
type Move struct {
	API              kubernetes.Interface
	Out              io.Writer // is told each step, for a person
	Namespace, Claim string
	To               string // the peer
	// Scrub has a peer read and mend what it has of some volumes. nil: the target's copies are taken unread.
	Scrub func(ctx context.Context, peer string, volumes ...string) (inventory.Scrub, error)

	evicted bool // a pod has been evicted, so its successor may be bound to the target
	stays   bool // a successor is bound to another peer, and the volumes follow that
}

// Run moves the volume and returns when it is on the other peer. If it fails or ctx ends, the move is called off as far
// as that is still possible, and the error says where the volumes are. It needs no deadline: it fails when a
// transfer does, or a peer is away. A Move is run once.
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
	if err := m.verify(ctx, volumes); err != nil {
		return err
	}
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
		fmt.Fprintf(m.Out, "  pod %s\n", claimref.Relative(&pod, m.Namespace))
	}
}

// move sets the target of the volumes, lets it catch up, evicts the group's pods, and waits.
func (m *Move) move(ctx context.Context, volumes []claims.Claimed) error {
	for _, v := range volumes {
		if err := Retarget(ctx, m.API, v.PV.Name, "", m.To); err != nil {
			return fmt.Errorf("ask for the volume of claim %s to move: %w", v.Claim, err)
		}
	}
	if err := m.catchUp(ctx, volumes); err != nil {
		return err
	}
	g, err := m.check(ctx) // again: the pods may be others by now
	if err != nil {
		return err
	}
	evicted := map[types.UID]bool{}
	for _, pod := range g.PodsOff(m.To) {
		if err := claims.Evict(ctx, m.API, m.Out, &pod); err != nil {
			return err
		}
		fmt.Fprintf(m.Out, "Pod %s ends on %s.\n", claimref.Relative(&pod, m.Namespace), pod.Spec.NodeName)
		evicted[pod.UID], m.evicted = true, true
	}
	return m.wait(ctx, volumes, evicted)
}

// catchUp returns when the copies on the target are in sync, so that only the last changes are left to send.
func (m *Move) catchUp(ctx context.Context, volumes []claims.Claimed) error {
	for told := false; ; told = true {
		left, err := m.remaining(ctx, volumes)
		if err != nil || !slices.ContainsFunc(left, func(v claims.Claimed) bool { return volume.CatchingUp(v.PV, m.To) }) {
			return err
		}
		if !told {
			fmt.Fprintf(m.Out, "The data is copied to %s first. No pod ends until that copy is in sync.\n", m.To)
		}
		if err := claims.Pause(ctx, claims.Poll); err != nil {
			return err
		}
	}
}

// wait returns when the volumes are on the peer, or when a new pod shows that they will not stay there.
func (m *Move) wait(ctx context.Context, volumes []claims.Claimed, evicted map[types.UID]bool) (err error) {
	for left := volumes; len(left) > 0; {
		if err := m.checkSuccessors(ctx, volumes, evicted); err != nil {
			return err
		}
		if left, err = m.remaining(ctx, left); err != nil {
			return err
		}
		if len(left) > 0 && claims.Pause(ctx, claims.Poll) != nil {
			return ctx.Err()
		}
	}
	for _, v := range volumes {
		fmt.Fprintf(m.Out, "The volume of claim %s is on %s now, with all that was written.\n", v.Claim, m.To)
	}
	return nil
}

// remaining reads volumes again, and returns those that are not on the target yet, or why they will not get there.
func (m *Move) remaining(ctx context.Context, volumes []claims.Claimed) (left []claims.Claimed, err error) {
	var dropped error
	for _, v := range volumes {
		if v.PV, err = m.API.CoreV1().PersistentVolumes().Get(ctx, v.PV.Name, metav1.GetOptions{}); err != nil {
			return nil, fmt.Errorf("read the volume of claim %s: %w", v.Claim, err)
		}
		if volume.Home(v.PV) == m.To {
			continue
		}
		if left = append(left, v); v.PV.Annotations[volume.TargetAnnotation] != m.To {
			dropped = fmt.Errorf("the volume of claim %s is no longer moving to %s: a peer has failed, "+
				"or somebody has cancelled the move", v.Claim, m.To)
		}
	}
	if len(left) == 0 {
		return nil, nil
	}
	_, away := claims.ReadyNode(ctx, m.API, m.To)
	return left, cmp.Or(away, m.checkSources(ctx, left), claims.Group{Volumes: left}.Busy(m.To), dropped)
}

// checkSuccessors is an error if the scheduler has put a new pod of the volumes on another peer than the target.
func (m *Move) checkSuccessors(ctx context.Context, volumes []claims.Claimed, evicted map[types.UID]bool) error {
	var moving []string
	for _, v := range volumes {
		moving = append(moving, v.Claim)
	}
	pods, err := claims.Pods(ctx, m.API, m.Namespace, moving...)
	for _, pod := range pods {
		node := pod.Spec.NodeName
		if node == "" || node == m.To || evicted[pod.UID] || pod.DeletionTimestamp != nil {
			continue
		}
		m.stays = true
		if err := m.checkTarget(ctx); err != nil {
			return fmt.Errorf("pod %s is on %s instead: %w", pod.Name, node, err)
		}
		return fmt.Errorf("the scheduler has put pod %s on %s: see whether %s has room for it, and suits its "+
			"nodeSelector, affinity and tolerations", pod.Name, node, m.To)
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
		pv, err := claims.Withdraw(ctx, m.API, v.PV.Name, volume.TargetAnnotation, m.To)
		if err != nil {
			lines = append(lines, fmt.Sprintf("The volume of claim %s may still move (%v): `rookery annotate pv %s %s-` "+
				"prevents that.", v.Claim, err, v.PV.Name, volume.TargetAnnotation))
			continue
		}
		lines = append(lines, fmt.Sprintf("The volume of claim %s is on %s.", v.Claim, volume.Home(pv)))
	}
	if m.evicted && !m.stays {
		return fmt.Errorf("%w\n%s\nThe move was cancelled, but it may still happen: pods have stopped, "+
			"and volumes follow their replacements, which may be on %s already. `rookery volumes` shows where they end "+
			"up, and `rookery volumes move` brings them back", cause, strings.Join(lines, "\n"), m.To)
	}
	return fmt.Errorf("%w\nThe move was cancelled; volumes follow their pods.\n%s", cause, strings.Join(lines, "\n"))
}
