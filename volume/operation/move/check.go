package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Plan is what a move takes along. Both lists are empty if all is on the other peer already.
type Plan struct {
	Claims []string `json:"claims"` // whose volumes move; NAMESPACE/NAME for those of other namespaces
	Pods   []string `json:"pods"`   // that end, and are replaced there
}

// Plan says what [Move.Run] would do, or why it would refuse. It changes nothing, and does not need Out.
func (m *Move) Plan(ctx context.Context) (Plan, error) {
	plan := Plan{Claims: []string{}, Pods: []string{}}
	g, err := m.check(ctx)
	if err != nil {
		return plan, err
	}
	for _, v := range g.VolumesOff(m.To) {
		plan.Claims = append(plan.Claims, v.Claim)
	}
	for _, pod := range g.PodsOff(m.To) {
		plan.Pods = append(plan.Pods, claimref.Relative(&pod, m.Namespace))
	}
	return plan, nil
}

// check returns the group of the claim, or all that stands in the way of its move.
func (m *Move) check(ctx context.Context) (claims.Group, error) {
	g, err := m.group(ctx)
	if err != nil {
		return g, err
	}
	volumes, pods := g.VolumesOff(m.To), g.PodsOff(m.To)
	if len(volumes)+len(pods) == 0 {
		return g, nil
	}
	return g, errors.Join(g.Busy(m.To), m.checkTarget(ctx), cmp.Or(m.checkPools(ctx, volumes), m.checkSources(ctx, volumes)),
		g.CanMove(m.To),
		m.checkAffinity(ctx, pods), claims.EvictableTogether(ctx, m.API, pods))
}

// checkPools refuses a target on which the pool of a volume is not ready, unless it has a copy in another one.
func (m *Move) checkPools(ctx context.Context, volumes []claims.Claimed) error {
	node, err := claims.ReadyNode(ctx, m.API, m.To)
	if err != nil {
		return nil // checkTarget says it
	}
	for _, v := range volumes {
		r := volume.RecordOf(v.PV, nil)
		if !volume.Takes(node, volume.Pool(v.PV)) && !slices.Contains(r.InSync, m.To) {
			return fmt.Errorf("the volume of claim %s needs the pool %s, which %s does not have or cannot use: "+
				"see `rookery pools`", v.Shown(), r.Pool, m.To)
		}
	}
	return nil
}

// checkAffinity refuses a target that a pod excludes. Those of another project would go there, and leave it waiting.
func (m *Move) checkAffinity(ctx context.Context, pods []v1.Pod) error {
	node, err := claims.ReadyNode(ctx, m.API, m.To)
	if err != nil {
		return nil // checkTarget says it
	}
	for _, pod := range pods {
		if suits, err := nodeaffinity.GetRequiredNodeAffinity(&pod).Match(node); err != nil || !suits {
			return cmp.Or(err, fmt.Errorf("pod %s/%s uses the volume, and its nodeSelector or affinity excludes %s (in Compose: "+
				"a device, path or constraint): change that, or stop it first", pod.Namespace, pod.Name, m.To))
		}
	}
	return nil
}

// group returns that of the claim, whose volume must be one that can be moved.
func (m *Move) group(ctx context.Context) (claims.Group, error) {
	pv, err := claims.Volume(ctx, m.API, m.Namespace, m.Claim)
	if err != nil {
		return claims.Group{}, err
	}
	if volume.Kind(pv) != volume.KindReplicated {
		return claims.Group{}, fmt.Errorf("the volume of claim %s is not replicated, so it stays where it is: "+
			"copy its data into a claim of the class %s", claims.Claimed{Claim: m.Claim, PV: pv}.Shown(), volume.KindReplicated)
	}
	g, err := claims.GroupOf(ctx, m.API, m.Namespace, m.Claim)
	if err == nil && !slices.ContainsFunc(g.Volumes, func(v claims.Claimed) bool { return v.Claim == m.Claim }) {
		err = fmt.Errorf("claim %s is ephemeral: it would be deleted with its pod, so it cannot be moved", m.Claim)
	}
	return g, err
}

// checkTarget says why the peer cannot take pods and volumes.
func (m *Move) checkTarget(ctx context.Context) error {
	node, err := claims.ReadyNode(ctx, m.API, m.To)
	if err == nil && node.Spec.Unschedulable {
		return fmt.Errorf("%s is cordoned: run `rookery uncordon %s` first", m.To, m.To)
	}
	tainted := func(effect v1.TaintEffect) bool {
		return slices.ContainsFunc(node.Spec.Taints, func(t v1.Taint) bool { return t.Key == v1.TaintNodeNotReady && t.Effect == effect })
	}
	if err == nil && tainted(v1.TaintEffectNoSchedule) && !tainted(v1.TaintEffectNoExecute) {
		return fmt.Errorf("%s has only just recovered from a fault, and takes no pods yet: try again in 30 s", m.To)
	}
	return err
}

// checkSources is an error if the peer of a volume is away, since only that can hand it over, or has just failed to.
func (m *Move) checkSources(ctx context.Context, volumes []claims.Claimed) error {
	for _, v := range volumes {
		if volume.AwaitsImport(v.PV) {
			return fmt.Errorf("claim %s has no files yet: move it after its import", v.Shown())
		}
		if r := volume.RecordOf(v.PV, nil); slices.Contains(r.Damaged, m.To) {
			return fmt.Errorf("the copy of claim %s on %s is damaged: move it when `rookery status` no longer says so",
				v.Shown(), m.To)
		} else if slices.Contains(r.Refusing, m.To) {
			return fmt.Errorf("the volume of claim %s could not be sent to %s within the last ten minutes: "+
				"`rookery status` says why, or the log of %s", v.Shown(), m.To, volume.Home(v.PV))
		}
		node, err := m.API.CoreV1().Nodes().Get(ctx, volume.Home(v.PV), metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("read node %s: %w", volume.Home(v.PV), err)
		}
		if err != nil || !claims.Ready(node) {
			return fmt.Errorf("the volume of claim %s is on %s, which is unreachable or not ready yet: try again when it is "+
				"back. `rookery status` says whether the volume fails over, or needs `rookery volumes promote`",
				v.Shown(), volume.Home(v.PV))
		}
	}
	return nil
}

// verify has the target read the copies that it has had before the move: they may have rotted unseen.
func (m *Move) verify(ctx context.Context, run *executor.Run, volumes []claims.Claimed) error {
	var names []string
	for _, v := range volumes {
		if slices.Contains(volume.Copies(v.PV), m.To) && v.PV.Annotations[volume.TargetAnnotation] == "" {
			names = append(names, volume.Name(v.PV))
		}
	}
	if m.Scrub == nil || len(names) == 0 {
		return nil
	}
	run.Say("The copy on %s is checked for damage first.", m.To)
	found, err := m.Scrub(ctx, m.To, names...)
	if ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		found.Failed = err.Error()
	}
	for _, d := range found.Damage {
		claim := lookup.Claim(ctx, m.API, "", d.Claim)
		if d.Unmended != "" {
			return fmt.Errorf("the copy of claim %s on %s has damaged files: %s. `rookery status` says what to do", claim, m.To, d.Files)
		}
		run.Say("Damaged files of claim %s were repaired there: %s.", claim, d.Files)
	}
	if found.Failed != "" {
		run.Say("The move continues although %s has not checked it: %s.", m.To, found.Failed)
	}
	if len(found.Damage) > 0 { // the records follow in a moment
		return claims.Pause(ctx, 2*time.Second)
	}
	return nil
}
