package run

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/apply"
	"github.com/rundigitalplatform/rookery/apps/delivery/pipeline"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
)

// cluster is a pipeline.Cluster.
type cluster struct {
	*apply.Applier
	files *files
	own   *rest.Config

	// previewed is the last dry run, of the revision with that digest. The steps before an update share it.
	previewed *apply.Preview
	digest    string
}

func (c *cluster) dryRun(ctx context.Context, digest string) (*apply.Preview, error) {
	if c.digest == digest {
		return c.previewed, nil
	}
	contents, err := c.files.contents(ctx, digest)
	if err != nil {
		return nil, err
	}
	preview, err := c.Applier.Preview(ctx, contents)
	if err != nil {
		return nil, err
	}
	preview.Warnings = slices.Concat(contents.Warnings, preview.Warnings)
	c.previewed, c.digest = preview, digest
	return preview, nil
}

func (c *cluster) Preview(ctx context.Context, digest string) (plan.Preview, error) {
	preview, err := c.dryRun(ctx, digest)
	if err != nil {
		return plan.Preview{}, err
	}
	result := plan.Preview{Items: preview.Items, Warnings: preview.Warnings}
	result.Workloads = slices.Concat(preview.Workloads, preview.Claims)
	for _, change := range preview.Changes {
		result.Changed = append(result.Changed, change.Item)
	}
	return result, nil
}

func (c *cluster) Pull(ctx context.Context, digest string) error {
	preview, err := c.dryRun(ctx, digest)
	if err != nil {
		return err
	}
	source := c.files.source
	return prepull(ctx, prepullConfig{REST: c.own, Owner: source.Namespace + "/" + source.Name, Revision: digest}, preview.Pods)
}

func (c *cluster) Apply(ctx context.Context, digest string, revert bool) error {
	c.previewed, c.digest = nil, ""
	contents, err := c.files.contents(ctx, digest)
	switch {
	case err != nil:
		return err
	case revert:
		return c.Revert(ctx, contents)
	}
	err = c.Applier.Apply(ctx, contents)
	// What the API refuses may be for a webhook or a kind that is still starting. All else is a hook's or a wait's end.
	_, refused := errors.AsType[*apierrors.StatusError](err)
	if err != nil && (ctx.Err() != nil || !refused && !meta.IsNoMatchError(err) && !apply.Temporary(err)) {
		return &pipeline.FinalError{Err: err}
	}
	return err
}

func (c *cluster) Items(ctx context.Context, digest string) ([]delivery.Item, error) {
	contents, err := c.files.contents(ctx, digest)
	if err != nil {
		return nil, err
	}
	return c.Applier.Items(ctx, contents)
}

func (c *cluster) Health(ctx context.Context, items []delivery.Item) (ailing []plan.Ailment, _ error) {
	found, err := c.Applier.Health(ctx, items)
	for _, a := range found {
		ailing = append(ailing, plan.Ailment{Item: a.Item, Why: a.Why, Failed: a.Failed, Progressing: a.Progressing, Crashed: a.Crashed})
	}
	return ailing, err
}
