package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	helmchart "helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/release/common"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

// release is a chart with its values, rendered for this cluster.
type release struct {
	item    delivery.Item
	chart   *chart.Chart
	values  map[string]any
	digest  string
	history history
	// same is the revision of the history that has this chart and these values, and is kept or returned to; 0: none.
	same         int
	capabilities *helmchart.Capabilities
	// objects are those of its manifest. hooks leave out the tests. definitions are those of its crds directories that
	// are missing or were created by it.
	objects, hooks, definitions []*object
}

// upToDate tells whether the release needs no new revision.
func (rel *release) upToDate() bool {
	last := rel.history.last()
	return last.version == rel.same && last.status == common.StatusDeployed
}

// releaseName is the value of delivery.ReleaseAnnotation.
func releaseName(item delivery.Item) string {
	if item.Name == "" {
		return ""
	}
	return item.Namespace + "/" + item.Name
}

func isHook(o *object) bool {
	return text(o, "metadata", "annotations", releasev1.HookAnnotation) != ""
}

// readReleases renders the charts. Those that define kinds come first.
func (p *pass) readReleases(ctx context.Context, r *revision, specs []render.Release) error {
	for _, spec := range specs {
		rel, err := p.openRelease(ctx, r, spec)
		if err != nil {
			return p.about(newItem(kindRelease, spec.Namespace, spec.Name), err)
		}
		r.releases = append(r.releases, rel)
	}
	// A chart may ask for a kind that the templates of another one define.
	for known, round := len(r.kinds), 0; len(r.releases) > 0; known, round = len(r.kinds), round+1 {
		capabilities, err := p.capabilities(r.kinds)
		if err != nil {
			return err
		}
		var errs []error
		for _, rel := range r.releases {
			if rel.capabilities = capabilities; round == 0 || rel.same == 0 {
				errs = append(errs, p.about(rel.item, p.renderRelease(ctx, rel)))
				r.define(rel.objects)
			}
		}
		if len(r.kinds) == known || len(r.releases) == 1 || round > 0 {
			defines := func(rel *release) bool {
				return slices.ContainsFunc(rel.objects, func(o *object) bool { return kindOf(o) == kindDefinition })
			}
			r.releases = slices.Concat(filter(r.releases, defines), slices.DeleteFunc(r.releases, defines))
			return errors.Join(errs...)
		}
	}
	return nil
}

func (p *pass) openRelease(ctx context.Context, r *revision, spec render.Release) (_ *release, err error) {
	rel := &release{item: newItem(kindRelease, spec.Namespace, spec.Name), values: spec.Values}
	if rel.chart, _ = spec.Chart.(*chart.Chart); rel.chart == nil {
		return nil, errors.New("only charts whose apiVersion is v1 or v2 can be installed")
	}
	if rel.digest, err = digestOf(rel.chart, rel.values); err != nil {
		return nil, fmt.Errorf("read its values: %w", err)
	}
	if rel.history, err = p.history(ctx, rel.item); err != nil {
		return nil, err
	}
	if err := p.checkLabel(ctx, rel.history.last().owner, rel.item, rel.item); err != nil {
		return nil, err
	}
	for _, old := range rel.history {
		// An update to an earlier chart is an upgrade, with its hooks. An undo, or drift by `helm upgrade`, is a rollback.
		current := old == rel.history.last() && old.status == common.StatusDeployed
		if old.digest == rel.digest &&
			(current || old.owner == p.source.Owner() && p.mode != updating && old.succeeded() && rel.history.installed()) {
			rel.same = old.version
		}
	}
	return rel, p.readDefinitions(ctx, r, rel)
}

// readDefinitions leaves a kind of a crds directory to whoever else has defined it, as Helm does.
func (p *pass) readDefinitions(ctx context.Context, r *revision, rel *release) error {
	all, err := definitionsOf(rel.chart, rel.values)
	if err != nil {
		return err
	}
	for _, o := range all {
		if r.kinds[definedBy(o)] != nil {
			continue
		}
		live, err := p.get(ctx, itemOf(o))
		if err != nil && !apierrors.IsForbidden(err) {
			return p.about(itemOf(o), err)
		}
		// An undo keeps newer definitions: objects may be stored in their versions.
		if err == nil && (live == nil || p.mode != reverting && releaseOf(live) == releaseName(rel.item)) {
			rel.definitions = append(rel.definitions, o)
			r.define([]*object{o})
		}
	}
	return nil
}

// renderRelease takes the stored manifest of the same chart and values if there is one, with the passwords that its
// templates have generated.
func (p *pass) renderRelease(ctx context.Context, rel *release) (err error) {
	var rendered *releasev1.Release
	if rel.same != 0 {
		rendered, err = p.stored(rel.item, rel.same)
	} else {
		rendered, err = p.dryRunRelease(ctx, rel)
	}
	if err != nil {
		return err
	}
	if rel.objects, err = decode(strings.NewReader(rendered.Manifest)); err != nil {
		return fmt.Errorf("read its manifest: %w", err)
	}
	for _, o := range rel.objects { // as Helm does when it applies them
		set(o, "Helm", "metadata", "labels", "app.kubernetes.io/managed-by")
		set(o, rel.item.Name, "metadata", "annotations", "meta.helm.sh/release-name")
		set(o, rel.item.Namespace, "metadata", "annotations", "meta.helm.sh/release-namespace")
		if runsToCompletion(o) && text(o, "metadata", "annotations", "argocd.argoproj.io/hook") != "" {
			p.warn(itemOf(o), "Argo CD's hook runs as a plain %s, beside the other workloads: give it helm.sh/hook", o.GetKind())
		}
	}
	rel.hooks = nil
	for _, hook := range rendered.Hooks {
		if slices.ContainsFunc(hook.Events, func(e releasev1.HookEvent) bool { return e != releasev1.HookTest }) {
			objects, err := decode(strings.NewReader(hook.Manifest))
			if err != nil {
				return fmt.Errorf("%s: %w", hook.Path, err)
			}
			rel.hooks = append(rel.hooks, objects...)
		}
	}
	return nil
}

// releaseChanges is one Change or none. Its Diff has those of the release's objects.
func (h *rehearsal) releaseChanges(ctx context.Context, rel *release) ([]Change, error) {
	changes, err := h.changes(ctx, slices.Concat(rel.definitions, rel.objects))
	if err != nil || len(changes) == 0 && rel.upToDate() {
		return nil, err
	}
	var text strings.Builder
	for _, c := range changes {
		text.WriteString(c.Diff)
	}
	if !rel.upToDate() {
		dropped, err := h.dropped(ctx, rel)
		if err != nil {
			return nil, err
		}
		if text.WriteString(dropped); text.Len() == 0 {
			fmt.Fprintf(&text, "A new revision of the chart %s %s changes no object.\n",
				rel.chart.Name(), rel.chart.Metadata.Version)
		}
	}
	return []Change{{Item: rel.item, Action: actionFor(rel.history.installed()), Diff: text.String()}}, nil
}

// dropped is the diff of the objects that a new revision of a release deletes.
func (h *rehearsal) dropped(ctx context.Context, rel *release) (all string, _ error) {
	before, err := h.storedItems(rel.item, rel.history.present())
	if err != nil {
		return "", err
	}
	x := &pruning{pass: h.pass}
	for _, item := range filter(before, func(item delivery.Item) bool { return h.declared[item] == nil }) {
		live, err := h.get(ctx, item)
		if err == nil && (live == nil || releaseOf(live) != releaseName(rel.item)) {
			continue
		}
		var keeps bool
		if err == nil {
			keeps, err = x.keeps(ctx, live)
		}
		var text string
		if err == nil && !keeps {
			text, err = diff(live, nil)
		}
		if all += text; err != nil {
			return "", h.about(item, err)
		}
	}
	return all, nil
}
