package fill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
)

// Prepare adds to the plan's findings: a refusal for each source that is still to be copied and cannot be, and a warning
// for each that has changed since its copy. It sets [compose.Fill.Edit]. claims are those of the site. It changes
// nothing in the cluster.
//
// Only administrators can import files. For other users, a claim whose source is [Blank] begins as any claim does.
func (f Filler) Prepare(ctx context.Context, plan *compose.Plan, claims map[string]*v1.PersistentVolumeClaim) error {
	group, looking := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	findings, sizes := make([]compose.Finding, len(plan.Fills)), make([]int64, len(plan.Fills))
	for i, fill := range plan.Fills {
		group.Go(func() (err error) {
			findings[i], sizes[i], err = f.prepare(looking, plan, &plan.Fills[i], claims[fill.Claim])
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, finding := range findings {
		if finding.Path = plan.Fills[i].Path; finding.Message != "" {
			plan.Findings = append(plan.Findings, finding)
		}
	}
	if err := f.checkRoom(ctx, plan, sizes); err != nil {
		return err
	}
	return f.warnOfFormerProjects(ctx, plan, claims)
}

// warnOfFormerProjects warns of new claims whose sources have claims in another project. In Docker, ./data goes along
// when the project's directory is renamed, or the project gets another name.
func (f Filler) warnOfFormerProjects(ctx context.Context, plan *compose.Plan,
	claims map[string]*v1.PersistentVolumeClaim) error {
	fresh := slices.DeleteFunc(slices.Clone(plan.Fills), func(fill compose.Fill) bool { return claims[fill.Claim] != nil })
	id := identify(f.Directory)
	if len(fresh) == 0 || id == "" {
		return nil
	}
	all, err := f.API.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{LabelSelector: alias.KindLabel})
	if apierrors.IsForbidden(err) { // a user of one namespace has no other
		return nil
	} else if err != nil {
		return fmt.Errorf("list the claims of other projects: %w", err)
	}
	for _, old := range all.Items {
		i := slices.IndexFunc(fresh, func(fill compose.Fill) bool { return fill.Claim == old.Name })
		if i >= 0 && old.Annotations[compose.DirectoryAnnotation] == id && folder.StatusOf(&old).Peer == "" {
			plan.Findings = append(plan.Findings, compose.Finding{Severity: compose.Warning, Path: fresh[i].Path,
				Message: fmt.Sprintf("this directory has run under another project name, and what was written to %s then is "+
					"in the claim %s/%s only. To go on with that, run `rookery compose down`, and write the former name "+
					"into the file's key `name`", fresh[i].Source, old.Namespace, old.Name)})
		}
	}
	return nil
}

// prepare returns the finding about one fill, without a message if there is none, and the bytes to be copied.
// claim is nil if it does not exist yet.
func (f Filler) prepare(ctx context.Context, plan *compose.Plan, fill *compose.Fill, claim *v1.PersistentVolumeClaim) (
	none compose.Finding, bytes int64, err error) {
	if claim != nil && claim.Spec.DataSourceRef != nil { // somebody has made it of a snapshot, or of another claim
		dropImport(plan, fill.Claim)
		return none, 0, nil
	}
	if claim != nil && claim.Spec.VolumeName != "" {
		if awaits, err := f.Awaits(ctx, claim); err != nil || !awaits {
			if claim.Annotations[volume.ImportAnnotation] == "" {
				dropImport(plan, fill.Claim) // so that it is not written again
			}
			if sent, is := sentVersion(claim); is && fill.Follows && err == nil {
				return f.compare(ctx, fill, claim, sent), 0, nil
			}
			return f.changed(*fill, claim), 0, err
		}
	}
	if fill.Unnamed {
		return refusal("%v", unnamed(plan, *fill)), 0, nil
	}
	bytes, err = readable(ctx, fill.Source)
	if _, is := errors.AsType[coverError](err); is {
		return refusal("%s is not copied into its volume: %v", fill.Source, err), 0, nil
	} else if err != nil {
		return refusal("%s cannot be copied into its volume: %v. Run `up` as root", fill.Source, err), 0, ctx.Err()
	}
	_, err = f.Peers.Self(ctx)
	switch {
	case err == nil:
	case !errors.Is(err, facts.ErrForbidden) && !f.forbidden(ctx):
		return none, 0, fmt.Errorf("ask which peer can take the files of %s: %w", fill.Source, err)
	case !Blank(fill.Source):
		cure := "ask one to run the first `up`"
		if f.Unpacked || fill.Follows {
			cure = "mount it with :ro if it is small and only read"
		}
		denied := refusal("only an administrator of the cluster can copy %s into a volume: %s, or use a named volume", fill.Source, cure)
		denied.Lacks = compose.RightToFill
		return denied, 0, nil
	default:
		dropImport(plan, fill.Claim)
	}
	return none, bytes, nil
}

// forbidden tells whether the user is kept from the cluster's volumes.
func (f Filler) forbidden(ctx context.Context) bool {
	_, err := f.API.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{Limit: 1})
	return apierrors.IsForbidden(err)
}

// dropImport has a claim of the plan wait for no import.
func dropImport(plan *compose.Plan, name string) {
	for _, object := range plan.Objects {
		if claim, is := object.(*v1.PersistentVolumeClaim); is && claim.Name == name {
			delete(claim.Annotations, volume.ImportAnnotation)
		}
	}
}

// Awaits tells whether a claim has never had files, and waits for them.
func (f Filler) Awaits(ctx context.Context, claim *v1.PersistentVolumeClaim) (bool, error) {
	if claim.Spec.VolumeName == "" {
		return claim.Annotations[volume.ImportAnnotation] == volume.ImportFirst && claim.Spec.DataSourceRef == nil, nil
	}
	pv, err := f.API.CoreV1().PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
	switch {
	case apierrors.IsForbidden(err), apierrors.IsNotFound(err): // its pods say what it lacks
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read the volume of claim %s: %w", claim.Name, err)
	}
	return volume.AwaitsImport(pv), nil
}

// changed warns of a source that is not what its claim was filled from. One that was emptied counts only while the
// project is down: that is how Docker's users begin anew. Otherwise the stale original was tidied away.
func (f Filler) changed(fill compose.Fill, claim *v1.PersistentVolumeClaim) compose.Finding {
	if fill.Live {
		return compose.Finding{}
	}
	now, err := f.look(fill.Source)
	if err != nil {
		return compose.Finding{Severity: compose.Note,
			Message: fmt.Sprintf("the data is in the claim %s, and was not compared with its source: %v", claim.Name, err)}
	}
	was := claim.Annotations[compose.FilledAnnotation] // "": it has begun empty, without a copy
	emptied := now.entries == 0 && was != "" && !strings.HasPrefix(was, empty)
	switch {
	case emptied && f.Down:
		return compose.Finding{Severity: compose.Warning, Message: fmt.Sprintf("%s is empty or gone, "+
			"and the service keeps using its data in the claim %s. To begin empty: %s", fill.Source, claim.Name, again(claim))}
	case emptied, now.fingerprint == was, now.fingerprint == empty, was == "" && Blank(fill.Source):
		return compose.Finding{}
	case f.Unpacked:
		return compose.Finding{Severity: compose.Warning, Message: fmt.Sprintf("%s has changed since it was copied into the "+
			"claim %s, which does not follow it. If it is configuration, mount its files one by one, or give it another "+
			"name and :ro. To end this warning: `rookery -n %s annotate --overwrite pvc %[2]s %[4]s=%s`",
			fill.Source, claim.Name, claim.Namespace, compose.FilledAnnotation, now.fingerprint)}
	case fill.ReadOnly:
		return compose.Finding{Severity: compose.Warning, Message: fmt.Sprintf("%s has changed, and the service still reads "+
			"the copy in the claim %s. To send it again: %s. Up to 256 MiB, it then follows each `up`",
			fill.Source, claim.Name, again(claim))}
	}
	return compose.Finding{Severity: compose.Warning, Message: fmt.Sprintf(
		"%s has changed since it was copied into the claim %s, which does not follow it.\n"+
			"  To bring in single files: `rookery compose cp`.\n"+
			"  To replace the volume's data: %s.\n"+
			"  If it is configuration, also mount it with :ro: it then follows each `up`.\n"+
			"  To use the directory itself, on this machine only, write its absolute path.\n"+
			"  To end this warning: `rookery -n %s annotate --overwrite pvc %[2]s %[5]s=%s`",
		fill.Source, claim.Name, again(claim), claim.Namespace, compose.FilledAnnotation, now.fingerprint)}
}

func refusal(format string, args ...any) compose.Finding {
	return compose.Finding{Severity: compose.Refusal, Message: fmt.Sprintf(format, args...)}
}
