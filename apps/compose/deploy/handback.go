package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/adopt"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// HandBack copies the project's named volumes to another engine. No pod may write to their claims, which keep their files.
func (p *Project) HandBack(ctx context.Context, model *types.Project, to *adopt.Target) error {
	named, err := p.namedClaims(ctx, model)
	if err != nil {
		return err
	}
	if len(model.Volumes) == 0 {
		p.warn("volumes", "the project has no named volumes, so nothing is copied")
	} else if len(named) == 0 {
		return fmt.Errorf("project %s has no named volume with data in the cluster: `rookery volumes` lists all", p.Name)
	}
	pods, err := claims.Pods(ctx, p.api, p.Namespace, slices.Collect(maps.Values(named))...)
	if err != nil {
		return err
	}
	for _, pod := range pods {
		for _, claim := range named {
			if claimref.Uses(&pod, p.Namespace, claim) && endedContainers(&pod) < len(pod.Spec.Containers) {
				return fmt.Errorf("pod %s uses the claim %s: run `rookery compose down` first, without --volumes", pod.Name, claim)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(named)) {
		if err := p.handBack(ctx, to, key, named[key]); err != nil {
			return fmt.Errorf("copy the claim %s into the volume %s: %w", named[key], model.Volumes[key].Name, err)
		}
		p.progress("Volume", model.Volumes[key].Name, "Copied")
	}
	return nil
}

// namedClaims returns the claims with data by the keys of their volumes, and warns of the volumes that stay behind.
func (p *Project) namedClaims(ctx context.Context, model *types.Project) (map[string]string, error) {
	all, err := fill.Claims(ctx, p.api, p.Namespace)
	if err != nil {
		return nil, err
	}
	named, keys := map[string]string{}, model.VolumeNames()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		claim := all[name]
		source := claim.Annotations[alias.SourceAnnotation]
		i := slices.IndexFunc(keys, func(key string) bool { return model.Volumes[key].Name == source })
		switch awaits, err := (fill.Filler{API: p.api}).Awaits(ctx, claim); {
		case err != nil:
			return nil, err
		case awaits || claim.Status.Phase != v1.ClaimBound: // it has never had files
		case claim.Labels[alias.KindLabel] == alias.Named && i >= 0 && len(model.Volumes[keys[i]].DriverOpts) == 0:
			named[keys[i]] = name
		case compose.Disposable(claim) || claim.Labels[alias.KindLabel] == "":
			p.warn("volumes", "the claim %s is not copied, because its volume is anonymous, external, has driver_opts, or "+
				"is not in the files and profiles: `rookery volumes export %[1]s` gets its files", alias.Name(claim))
		}
	}
	return named, nil
}

func (p *Project) handBack(ctx context.Context, to *adopt.Target, key, claim string) error {
	if p.client.DryRun {
		return nil
	}
	export, err := transfer.Transfer{API: p.api, Peers: p.client.Peers}.Export(ctx, p.Namespace, claim)
	if err != nil {
		return err
	}
	defer export.Files.Close()
	kept, err := to.Put(ctx, key, export.Files)
	if kept != "" {
		p.warn("volumes."+key, "the files that it had are now in the volume %s: remove that when you no longer need them", kept)
	}
	if err != nil {
		return err
	}
	return p.markHandedBack(ctx, claim)
}

// handedBackAnnotation of a claim has the time at which another engine has got its files.
const handedBackAnnotation = "compose.rookery.io/handed-back"

func (p *Project) markHandedBack(ctx context.Context, claim string) error {
	return p.patch(ctx, key{kindClaim, claim}, time.Now().Format(time.DateTime), "metadata", "annotations", handedBackAnnotation)
}

// refuseHandedBack keeps services from starting with current folders and outdated volumes.
func (u *upgrade) refuseHandedBack() {
	for _, claim := range u.before.objects.of(kindClaim) {
		if at := claim.GetAnnotations()[handedBackAnnotation]; at != "" {
			u.plan.Findings = append(u.plan.Findings, refusal("volumes", "the claim %s was handed back at %s, and lacks what "+
				"was written since. To get that, run `down --volumes` and `adopt`. To go on without it: "+
				"`rookery -n %s annotate pvc --all %s-`", claim.GetName(), at, u.Namespace, handedBackAnnotation))
		}
	}
}
