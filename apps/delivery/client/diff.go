package client

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/apply"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/apps/delivery/plan"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Diff prints what the files of a directory would change as the Source's next revision. It changes nothing in the
// cluster, but downloads charts into dir. The Source need not exist yet.
func (c *Client) Diff(ctx context.Context, source *delivery.Source, dir string, out io.Writer) (changed bool, _ error) {
	secret, err := c.Secret(ctx, source)
	if err != nil {
		return false, err
	}
	recipe, err := c.Recipe(ctx, source)
	if err != nil {
		return false, err
	}
	contents, err := recipe.Render(ctx, dir, secret, source.Spec.Bundle == nil)
	if err != nil {
		return false, err
	}
	return c.diff(ctx, source, contents, out)
}

// DiffOrigin is Diff for what a Git repository or a registry has now. It fetches from this machine.
func (c *Client) DiffOrigin(ctx context.Context, source *delivery.Source, out io.Writer) (changed bool, _ error) {
	secret, err := c.Secret(ctx, source)
	if err != nil {
		return false, err
	}
	dir, err := os.MkdirTemp("", "rookery-diff-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	spec := source.Spec
	version, err := fetch.Files(ctx, fetch.Request{Origin: spec.Origin, Secret: secret, Keys: spec.Keys, Path: spec.Path}, dir)
	if err != nil {
		return false, fmt.Errorf("%w; --stored compares with the revision that the cluster has", err)
	}
	fmt.Fprintln(out, "#", printable.Text(version.Name), printable.Text(version.Message))
	return c.Diff(ctx, source, dir, out)
}

// DiffStored is Diff for the revision that waits in the cluster, or else the one that is applied.
func (c *Client) DiffStored(ctx context.Context, source *delivery.Source, out io.Writer) (changed bool, _ error) {
	revision := source.Status.Current
	switch status := source.Status; {
	case status.Next != nil:
		revision = &status.Next.Revision
	case plan.Forward(status):
		revision = &status.Update.Revision
	case revision == nil:
		_, message := plan.State(source)
		return false, fmt.Errorf("the cluster has no revision of this source: %s", message)
	}
	dir, err := os.MkdirTemp("", "rookery-diff-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	contents, err := c.Contents(ctx, source, revision.Digest, dir)
	if err != nil {
		return false, fmt.Errorf("%s: %w", revision.Name, err)
	}
	fmt.Fprintln(out, "#", printable.Text(revision.Name), printable.Text(revision.Message))
	return c.diff(ctx, source, contents, out)
}

// Contents renders a stored revision. Its files go below dir, and are needed for as long as the result is.
func (c *Client) Contents(ctx context.Context, source *delivery.Source, digest, dir string) (*render.Contents, error) {
	archive, err := c.Revisions(source).Get(ctx, digest)
	if err != nil {
		return nil, err
	}
	if dir, err = os.MkdirTemp(dir, ""); err != nil {
		return nil, err
	}
	root, recipe, err := archive.Unpack(filepath.Join(dir, "revision"))
	if err != nil {
		return nil, fmt.Errorf("unpack the stored revision: %w", err)
	}
	secret, err := c.Secret(ctx, source)
	if err != nil {
		return nil, err
	}
	return recipe.Render(ctx, root, secret, false)
}

// Applier applies with the rights of the Source's ServiceAccount.
func (c *Client) Applier(ctx context.Context, source *delivery.Source, log *slog.Logger) (*apply.Applier, error) {
	return c.applier(ctx, source, c.As(source), log)
}

func (c *Client) applier(ctx context.Context, source *delivery.Source, as *rest.Config, log *slog.Logger) (*apply.Applier, error) {
	secret, _ := c.Secret(ctx, source) // rendering reports that it cannot be read
	return apply.New(apply.Config{REST: as, Own: c.config, Source: source, Logins: secret[delivery.SecretRegistries], Log: log})
}

func (c *Client) diff(ctx context.Context, source *delivery.Source, contents *render.Contents, out io.Writer) (bool, error) {
	as := c.config
	if source.UID != "" && c.mayImpersonate(ctx, source) {
		as = c.As(source)
	}
	applier, err := c.applier(ctx, source, as, nil)
	if err != nil {
		return false, err
	}
	preview, err := applier.Preview(ctx, contents)
	if err != nil {
		return false, err
	}
	removals, err := preview.Removals(ctx)
	if err != nil {
		return false, err
	}
	var text strings.Builder
	for _, warning := range append(contents.Warnings, preview.Warnings...) {
		fmt.Fprintln(&text, "# warning:", warning)
	}
	current := c.current(ctx, source)
	for _, change := range append(preview.Changes, removals...) {
		fmt.Fprintf(&text, "%s %s\n%s", strings.ToLower(string(change.Action)), change.Item, current.Shown(change.Diff))
	}
	_, err = io.WriteString(out, printable.Text(text.String()))
	return len(preview.Changes)+len(removals) > 0, err
}

// current is the good revision, whose decrypted values a diff has on its old side. It is empty if that no longer
// renders, as after a change of the age key: the diff is then needed all the more.
func (c *Client) current(ctx context.Context, source *delivery.Source) *render.Contents {
	if dir, err := os.MkdirTemp("", "rookery-diff-"); err == nil {
		defer os.RemoveAll(dir)
		if revision := source.Status.Current; revision != nil {
			if contents, err := c.Contents(ctx, source, revision.Digest, dir); err == nil {
				return contents
			}
		}
	}
	return &render.Contents{}
}

// mayImpersonate is false when in doubt: the dry run is then the user's own.
func (c *Client) mayImpersonate(ctx context.Context, source *delivery.Source) bool {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Verb: "impersonate", Resource: "serviceaccounts", Namespace: source.Namespace, Name: source.Spec.ServiceAccountName,
	}
	review, err := c.api.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, review, metav1.CreateOptions{})
	return err == nil && review.Status.Allowed
}
