package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// renderer is one call of Render. All its paths are relative to root, with "." for root itself.
type renderer struct {
	Options
	root       *os.Root
	identities []age.Identity
	secrets    secrets
}

// unit is something that the walk has found, and what it renders to. It is applied unless another unit claims it.
type unit struct {
	*renderer
	kind unitKind
	file string // the manifest, kustomization, Chart.yaml or Compose file

	objects  []object
	declared []object // HelmRelease documents, until they are releases
	releases []Release
	project  *types.Project
	foreign  bool // the file is YAML or JSON of another tool
	warnings []string
	err      error

	used   map[string]bool
	claims map[string]bool // those of used that are part of this unit and of no other
}

type unitKind int

const (
	manifestUnit unitKind = iota
	kustomizeUnit
	composeUnit
	chartUnit
)

// object is one with the place that it comes from, for messages.
type object struct {
	*unstructured.Unstructured
	place string
}

// Render reads the files at o.Path. Any error means that nothing is to be applied. Errors and warnings name files
// relative to o.Root, and have no decrypted values. Nothing is written but downloads.
func Render(ctx context.Context, o Options) (*Contents, error) {
	r, err := open(o)
	if err != nil {
		return nil, err
	}
	defer r.root.Close()
	c := &Contents{root: r.Root, secrets: r.secrets, places: map[*unstructured.Unstructured]string{}}
	if err := r.render(ctx, c); err != nil {
		return nil, c.Conceal(err)
	}
	for i, warning := range c.Warnings {
		c.Warnings[i] = c.Shown(warning)
	}
	return c, nil
}

func open(o Options) (r *renderer, err error) {
	r = &renderer{Options: o, secrets: o.secretValues()}
	if r.identities, err = identities(o.Secret); err != nil {
		return nil, err
	}
	if r.Root, err = filepath.Abs(r.Root); err != nil {
		return nil, err
	}
	if r.Root, err = filepath.EvalSymlinks(r.Root); err != nil {
		return nil, err
	}
	r.root, err = os.OpenRoot(r.Root)
	return r, err
}

func (r *renderer) newUnit(kind unitKind, file string) *unit {
	return &unit{renderer: r, kind: kind, file: file, used: map[string]bool{}, claims: map[string]bool{}}
}

func (r *renderer) render(ctx context.Context, c *Contents) error {
	w := &walk{unit: r.newUnit(manifestUnit, ""), seen: map[string]bool{}}
	if err := w.start(); err != nil {
		return err
	}
	// What a step claims is dropped before the next, so that no chart is downloaded for a base that is patched.
	units := w.found
	for _, step := range []func(*unit, context.Context) error{
		(*unit).build, (*unit).checkHooks, (*unit).resolveReleases, (*unit).buildChart,
	} {
		for _, u := range units {
			if err := ctx.Err(); err != nil {
				return err
			} else if u.err == nil {
				u.err = step(u, ctx)
			}
		}
		units = unclaimed(units)
	}
	return r.collect(c, append(units, w.unit))
}

func (u *unit) build(ctx context.Context) error {
	switch u.kind {
	case manifestUnit:
		return u.buildManifest()
	case kustomizeUnit:
		return u.buildKustomization(ctx)
	case composeUnit:
		return u.buildProject(ctx)
	}
	return nil
}

// unclaimed drops the units that are part of another. Those that only claim each other stay, to report the cycle.
func unclaimed(units []*unit) []*unit {
	claimers := map[string][]*unit{}
	for _, u := range units {
		for name := range u.claims {
			if name != u.file {
				claimers[name] = append(claimers[name], u)
			}
		}
	}
	return slices.DeleteFunc(units, func(u *unit) bool {
		return slices.ContainsFunc(claimers[u.file], func(other *unit) bool { return claimers[other.file] == nil })
	})
}

func (r *renderer) collect(c *Contents, units []*unit) error {
	c.Warnings = warningsOf(units)
	used, names := map[string]bool{}, newInventory(r.Namespace)
	var errs []error
	for _, u := range units {
		if u.err == nil {
			u.err = names.add(c, u)
		}
		if u.err != nil && !slices.ContainsFunc(errs, func(told error) bool { return told.Error() == u.err.Error() }) {
			errs = append(errs, u.err)
		}
		maps.Copy(used, u.used)
		r.secrets.remove(u.names())
	}
	if len(errs) > maxMessages+1 {
		errs = append(errs[:maxMessages], fmt.Errorf("and %d more errors", len(errs)-maxMessages))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if len(c.Objects)+len(c.Releases)+len(c.Projects) == 0 {
		empty := fmt.Sprintf("%s has no manifest, kustomization, chart or Compose file with anything to apply: "+
			"check the path and %s", shownPath(r.Path), ignoreFile)
		return errors.New(strings.Join(append([]string{empty}, c.Warnings...), "\n"))
	}
	c.Used = outermost(used)
	return nil
}
