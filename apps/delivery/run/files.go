package run

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/client"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/apps/delivery/pipeline"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/apps/delivery/revisions"
)

// files is a pipeline.Revisions. It renders each revision once in a run.
type files struct {
	sources *client.Client
	source  *delivery.Source
	job     delivery.Job
	scratch string // is removed after the run

	secret   map[string][]byte
	recipe   revisions.Recipe
	fetched  *revisions.Archive
	rendered map[string]*render.Contents
}

func (f *files) request() fetch.Request {
	spec := f.source.Spec
	return fetch.Request{
		Origin: spec.Origin, Secret: f.secret, Keys: spec.Keys, Path: spec.Path, Cache: filepath.Join(f.job.Dir, "cache"),
	}
}

// Latest also reads the Secret and the variables, which Fetch uses.
func (f *files) Latest(ctx context.Context) (id string, err error) {
	if f.secret, err = f.sources.Secret(ctx, f.source); err != nil {
		return "", err
	}
	if f.recipe, err = f.sources.Recipe(ctx, f.source); err != nil {
		return "", &pipeline.StepError{Step: delivery.StepRender, Err: err}
	}
	switch spec, copied := f.source.Spec, f.job.Directory; {
	case spec.Bundle != nil:
		id = spec.Bundle.Digest
	case spec.Directory == nil:
		id, err = fetch.Latest(ctx, f.request())
	case copied == nil:
		err = errors.New("the directory has not been read yet")
	case copied.Error != "":
		err = errors.New(copied.Error)
	default:
		id = copied.Fingerprint
	}
	if id == "" || err != nil {
		return "", err
	}
	inputs, err := json.Marshal([]any{id, f.secret, f.recipe})
	return fmt.Sprintf("%x", sha256.Sum256(inputs)), err
}

func (f *files) Fetch(ctx context.Context) (revision delivery.Revision, _ error) {
	// A repository may be large, so it goes to the disk. The revision is rendered from its archive all the same.
	tree := filepath.Join(f.job.Dir, "tree")
	if err := os.RemoveAll(tree); err != nil {
		return revision, err
	}
	defer os.RemoveAll(tree)
	root, version, err := f.download(ctx, tree)
	if errors.Is(err, fetch.ErrSignature) {
		return revision, &pipeline.StepError{Step: delivery.StepVerify, Err: err}
	} else if err != nil {
		return revision, err
	}
	if err := f.pack(ctx, root); err != nil {
		return revision, &pipeline.StepError{Step: delivery.StepRender, Version: version.Name, Err: err}
	}
	return delivery.Revision{Version: version, Digest: f.fetched.Digest}, nil
}

// download writes the origin's files below a directory, and returns their top.
func (f *files) download(ctx context.Context, into string) (root string, version delivery.Version, err error) {
	switch spec := f.source.Spec; {
	case spec.Git != nil || spec.OCI != nil:
		version, err = fetch.Files(ctx, f.request(), into)
		return into, version, err
	case len(spec.Keys) > 0:
		return "", version, fmt.Errorf("%w: only Git and OCI origins have signatures for spec.keys; "+
			"the keys of bundles are the site's (`rookery bundle trust`)", fetch.ErrSignature)
	case spec.Bundle != nil:
		serial := fmt.Sprint(spec.Bundle.Serial)
		archive, err := f.sources.Revisions(f.source).Get(ctx, spec.Bundle.Digest)
		if errors.Is(err, revisions.ErrMissing) {
			err = fmt.Errorf("the files of bundle %s are no longer in the cluster: apply it again", serial)
		} else if err == nil {
			root, _, err = archive.Unpack(into)
		}
		return root, delivery.Version{ID: serial, Name: "bundle " + serial, Signer: spec.Bundle.Signer}, err
	}
	archive, err := os.Open(filepath.Join(f.job.Dir, f.job.Directory.Archive))
	if err != nil {
		return "", version, err
	}
	defer archive.Close()
	id := f.job.Directory.Fingerprint
	return into, delivery.Version{ID: id, Name: fmt.Sprintf("files@%.7s", id)}, fetch.Untar(archive, into)
}

// pack keeps the files that rendering reads, and proves that they are enough: an undo will have no others.
func (f *files) pack(ctx context.Context, root string) error {
	whole, err := f.recipe.Render(ctx, root, f.secret, f.source.Spec.Bundle == nil)
	if err != nil {
		return err
	}
	archive, err := revisions.Pack(root, whole.Used, f.recipe)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(f.scratch, "")
	if err != nil {
		return err
	}
	if root, _, err = archive.Unpack(dir); err != nil {
		return err
	}
	contents, err := f.recipe.Render(ctx, root, f.secret, false)
	if err != nil {
		return fmt.Errorf("it does not render from the files that the cluster keeps: %w", err)
	}
	if len(contents.Objects) != len(whole.Objects) || len(contents.Releases) != len(whole.Releases) ||
		len(contents.Projects) != len(whole.Projects) {
		return errors.New("the files that the cluster would keep render to something else; please report this")
	}
	contents.Warnings = whole.Warnings
	f.fetched = archive
	f.remember(archive.Digest, contents)
	return nil
}

func (f *files) remember(digest string, contents *render.Contents) {
	if f.rendered == nil {
		f.rendered = map[string]*render.Contents{}
	}
	f.rendered[digest] = contents
}

func (f *files) Store(ctx context.Context) error {
	return f.sources.Revisions(f.source).Put(ctx, f.fetched)
}

func (f *files) Retain(ctx context.Context, digests []string) error {
	return f.sources.Revisions(f.source).Retain(ctx, digests)
}

// contents renders a revision, for a step that is about to use the ServiceAccount.
func (f *files) contents(ctx context.Context, digest string) (*render.Contents, error) {
	if err := f.sources.CheckAccount(ctx, f.source); err != nil {
		return nil, err
	}
	if contents := f.rendered[digest]; contents != nil {
		return contents, nil
	}
	contents, err := f.sources.Contents(ctx, f.source, digest, f.scratch)
	if err == nil {
		f.remember(digest, contents)
	}
	return contents, err
}
