package perform

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/apply"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

const (
	// reviewDir has the origin's files: in the jail's memory.
	reviewDir = "/tmp/review"
	// maxDiffs bounds the bytes of a review's diffs, which pass through the daemon.
	maxDiffs = 256 << 10
)

// review is the dry run of a Source that does not exist yet, with the rights of the user.
type review struct {
	config  *rest.Config
	sources *client.Client
	source  *delivery.Source // becomes the one that is proposed
	secret  map[string][]byte
	// variables are the secret ones, which have no Secret yet.
	variables map[string]string

	// These are of the last call of render.
	contents *render.Contents
	applier  *apply.Applier
	needs    apply.Needs

	result errand.Review
}

// do answers whatever fails as a refusal: the user may still add the Source, as before giving it an age key.
func (r *review) do(ctx context.Context, keepNamespace bool) (outcome errand.Outcome) {
	err := r.fetch(ctx)
	if err == nil && r.source.Namespace != delivery.SiteNamespace && r.source.Spec.ServiceAccountName == "" {
		err = r.propose(ctx, keepNamespace)
	}
	if err == nil {
		outcome.Findings, err = r.try(ctx)
	}
	if err != nil {
		outcome.Findings = []errand.Finding{{Severity: "refusal", Message: withoutDir(err.Error(), reviewDir)}}
	}
	r.result.Namespace, r.result.Spec, r.result.Copied = r.source.Namespace, r.source.Spec, r.needs.Copied
	outcome.Review = &r.result
	return outcome
}

func (r *review) fetch(ctx context.Context) (err error) {
	spec := r.source.Spec
	if spec.SecretName != "" {
		if r.secret, err = r.sources.Secret(ctx, r.source); err != nil {
			return err
		}
	}
	request := fetch.Request{Origin: spec.Origin, Secret: r.secret, Keys: spec.Keys, Path: spec.Path}
	if r.result.Version, err = fetch.Files(ctx, request, reviewDir); errors.Is(err, fetch.ErrNoLogin) {
		return fmt.Errorf("%w: go back and fill in Login, or check the address", fetch.ErrNoLogin)
	} else if err != nil {
		return err
	}
	return r.render(ctx)
}

func (r *review) render(ctx context.Context) error {
	recipe, err := r.sources.Recipe(ctx, r.source)
	if err != nil {
		return err
	}
	maps.Copy(recipe.Variables, r.variables)
	maps.Copy(recipe.Variables, r.source.Spec.Variables)
	recipe.SecretVariables = slices.AppendSeq(recipe.SecretVariables, maps.Keys(r.variables))
	if r.contents, err = recipe.Render(ctx, reviewDir, r.secret, true); err != nil {
		return err
	}
	config := apply.Config{
		REST: r.config, Own: r.config, Source: r.source, Logins: r.secret[delivery.SecretRegistries],
		Limited: r.source.Namespace != delivery.SiteNamespace,
	}
	if r.applier, err = apply.New(config); err != nil {
		return err
	}
	r.needs, err = r.applier.Needs(ctx, r.contents)
	return err
}

// propose gives the Source the least rights that its files need: those of one namespace, or else the site's.
func (r *review) propose(ctx context.Context, keepNamespace bool) error {
	if others := r.needs.Namespaces; len(others) == 1 && others[0] != delivery.SiteNamespace {
		if keepNamespace && r.needs.ProjectCanMove(r.source, r.contents) {
			variables := map[string]string{consts.ComposeProjectName: r.source.Target()}
			maps.Copy(variables, r.source.Spec.Variables)
			r.source.Spec.Variables = variables
		} else {
			r.source.Namespace = others[0]
		}
		if err := r.render(ctx); err != nil {
			return err
		}
	}
	if r.result.Site = r.needs.Site; len(r.needs.Namespaces) > 0 {
		r.result.Site = slices.Insert(r.result.Site, 0, "writing to other namespaces ("+strings.Join(r.needs.Namespaces, ", ")+")")
	}
	if len(r.result.Site) == 0 {
		r.result.AllowPorts = r.needs.Ports.String()
		return nil
	}
	r.source.Spec.TargetNamespace = r.source.Target()
	r.source.Namespace = delivery.SiteNamespace
	return r.render(ctx)
}

// try lists what would change, and returns the warnings.
func (r *review) try(ctx context.Context) (warnings []errand.Finding, _ error) {
	if err := checkUnused(ctx, r.sources, r.source); apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("these files need a Source in %s, where you have no rights: ask an administrator to add it",
			r.source.Namespace)
	} else if err != nil {
		return nil, err
	}
	preview, err := r.applier.Preview(ctx, r.contents)
	if err != nil {
		return nil, err
	}
	room := maxDiffs
	for _, change := range slices.Concat(preview.Changes, preview.Members) {
		if change.Kind == delivery.KindComposeProject {
			continue
		}
		item := errand.Item{Item: change.Item, Action: string(change.Action)}
		if len(change.Diff) <= room {
			item.Diff, room = change.Diff, room-len(change.Diff)
		}
		r.result.Items = append(r.result.Items, item)
	}
	for _, text := range slices.Concat(r.contents.Warnings, preview.Warnings) {
		warnings = append(warnings, errand.Finding{Severity: "warning", Message: text})
	}
	return warnings, nil
}
