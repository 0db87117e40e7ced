package deploy

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// DownOptions are the flags of `down`.
type DownOptions struct {
	// Model is what the Compose files say. With it, orphans and the services of other profiles are left alone, and so are
	// the volumes that it does not have. Without it, all of the project goes.
	Model *types.Project
	// Services are those that go; none: all. As in Docker Compose, their dependents go too if there is no Model.
	Services      []string
	RemoveOrphans bool
	// Volumes deletes the claims of named and anonymous volumes.
	Volumes bool
	// Grace, if not nil, is the seconds that containers have to stop.
	Grace *int64
}

// Down stops and removes a project's containers and all that they need, and returns when they are gone. It keeps the
// namespace, and the claims unless Volumes is set. A hook that fails holds nothing up, and is the error.
func (p *Project) Down(ctx context.Context, o DownOptions) (err error) {
	live, err := p.list(ctx, allKinds()...)
	if err != nil {
		return err
	}
	s, err := p.read(live)
	if err != nil {
		return err
	}
	if p.record == nil && len(s.workloads) == 0 {
		p.warn("", "the cluster has no project %s: `rookery compose ls -a` lists them", p.Name)
	}
	leaving := o.choose(s)
	p.noteCompanions(leaving, o.Services)
	staying := filter(slices.Concat(s.workloads, s.oneOffs), func(w *workload) bool { return !slices.Contains(leaving, w) })
	if _, err := p.rememberHomes(ctx, s); err != nil {
		return err
	}
	hooks, err := p.stopAndRemove(ctx, leaving, o.Grace)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, hooks) }()
	if err := p.sweep(ctx, live, staying); err != nil {
		return err
	}
	if len(o.Services) == 0 {
		if err := p.abandonUp(ctx, live); err != nil {
			return err
		}
	}
	if len(o.Services) == 0 && o.Model != nil {
		p.warnOfStaying(staying, o.Model)
	}
	if err := p.releaseFolders(ctx, live); err != nil || !o.Volumes {
		return err
	}
	goes := func(claim *v1.PersistentVolumeClaim) bool {
		return compose.Disposable(claim) && o.hasVolume(claim, leaving) || isCopy(claim) && len(staying) == 0
	}
	if err := p.deleteClaims(ctx, live, staying, goes); err != nil || len(staying) > 0 {
		return err
	}
	return p.noteKeptClaims(live, goes)
}

// choose returns the workloads that go.
func (o DownOptions) choose(s *snapshot) []*workload {
	goes := func(w *workload) bool {
		switch {
		case o.Model != nil && isOrphan(w, o.Model):
			return o.RemoveOrphans
		case len(o.Services) > 0:
			return w.runsAny(o.Services)
		}
		return o.Model == nil || w.Kind == kindPod || w.runsAny(o.Model.ServiceNames())
	}
	chosen := filter(s.workloads, goes)
	if len(o.Services) > 0 && o.Model == nil {
		chosen = withAll(chosen, s.workloads, func(w, other *workload) bool { return other.dependsOn(w) })
	}
	return append(chosen, filter(s.oneOffs, goes)...)
}

// hasVolume tells whether a claim is among the volumes that this `down` is about.
func (o DownOptions) hasVolume(claim *v1.PersistentVolumeClaim, leaving []*workload) bool {
	mounted := slices.ContainsFunc(leaving, func(w *workload) bool { return w.mounts(claim.Name) })
	switch service := ownerOf(claim); {
	case len(o.Services) > 0 && !mounted && !slices.Contains(o.Services, service):
		return false
	case o.Model == nil:
		return true
	case service != "": // it outlasts `down`, so it may be of an orphan or of another profile
		_, enabled := o.Model.Services[service]
		_, disabled := o.Model.DisabledServices[service]
		return mounted || enabled || o.RemoveOrphans && !disabled
	}
	for _, volume := range o.Model.Volumes {
		if volume.Name == claim.Annotations[alias.SourceAnnotation] {
			return !bool(volume.External)
		}
	}
	return false
}

func (p *Project) warnOfStaying(staying []*workload, model *types.Project) {
	p.warnOfOrphans(filter(staying, func(w *workload) bool { return isOrphan(w, model) }))
	for _, w := range staying {
		if service, found := model.DisabledServices[w.Services[0].Service]; found && w.Kind != kindPod {
			p.note(servicePath(service.Name), "stays, since its profile is not enabled: add --profile %s",
				strings.Join(service.Profiles, " or "))
		}
	}
}

// remove stops workloads, and deletes them with their pods. It only warns of a hook that fails.
func (p *Project) remove(ctx context.Context, all []*workload, grace *int64) error {
	hooks, err := p.stopAndRemove(ctx, all, grace)
	if hooks != nil {
		p.warn("", "%v", hooks)
	}
	return err
}

// stopAndRemove is [Project.remove] that returns the failures of hooks.
func (p *Project) stopAndRemove(ctx context.Context, all []*workload, grace *int64) (hooks, _ error) {
	if len(all) == 0 {
		return nil, nil
	}
	hooks, err := p.stop(ctx, unitsOf(filter(all, (*workload).isActive)), podoptions.VerbStop, grace)
	if err == nil || apierrors.IsForbidden(err) { // the deletion stops them too
		err = p.discard(ctx, all)
	}
	if err == nil {
		p.announce(all, "Removed")
	}
	return hooks, err
}

// discard deletes workloads, and returns when their pods are gone.
func (p *Project) discard(ctx context.Context, all []*workload) error {
	if err := each(all, func(_ int, w *workload) error { return p.delete(ctx, w.Kind, w, nil) }); err != nil {
		return err
	}
	return p.collect(ctx)
}

// collect deletes the ReplicaSets and pods whose owners are gone, and waits until they are. The garbage collector would
// do so too, but later than the next `up` may come.
func (p *Project) collect(ctx context.Context) error {
	if p.client.DryRun {
		return nil
	}
	return p.until(ctx, func(s *snapshot) (bool, error) {
		left := filter(s.objects.of(kindReplicaSet, kindPod), func(o *object) bool {
			owner := metav1.GetControllerOf(o)
			if owner == nil || s.isLost(o) {
				return o.GetDeletionTimestamp() != nil && !s.isLost(o)
			}
			has := s.objects[key{owner.Kind, owner.Name}]
			return slices.Contains(snapshotKinds(), owner.Kind) && (has == nil || has.GetUID() != owner.UID)
		})
		// One watch may be behind another, so the API has to confirm that an owner is gone.
		err := each(left, func(_ int, o *object) error {
			if o.GetDeletionTimestamp() != nil {
				return nil
			}
			if gone, err := p.isGone(ctx, metav1.GetControllerOf(o)); !gone {
				return err
			}
			return p.delete(ctx, o.GetKind(), o, nil)
		})
		return len(left) == 0, err
	})
}

// sweep deletes all that the workloads which stay do not need, but for the claims and the record.
func (p *Project) sweep(ctx context.Context, live inventory, staying []*workload) error {
	var specs string
	for _, w := range staying {
		specs += jsonOf(w.Template.Spec)
	}
	unneeded := filter(live.of(supportKinds()...), func(o *object) bool {
		switch {
		case !p.made(o) || keyOf(o) == key{kindConfigMap, recordName} || isContent(o) && names(specs, o):
			return false
		case workloadOf(o) == "":
			return len(staying) == 0
		}
		return !slices.ContainsFunc(staying, func(w *workload) bool { return w.Name == workloadOf(o) })
	})
	// Pods that an interrupted `down` has left need their NetworkPolicies to the end.
	if len(live.of(kindReplicaSet, kindPod)) > 0 && len(live.of(workloadKinds()...)) == 0 {
		if err := p.collect(ctx); err != nil {
			return err
		}
	}
	return p.deleteAll(ctx, unneeded)
}
