package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/apps/delivery/logins"
)

func projectItem(model *types.Project) delivery.Item {
	return newItem(kindProject, translate.Namespace(model.Name), model.Name)
}

// projectReporter is a deploy.Reporter.
type projectReporter struct {
	*pass
	item delivery.Item
}

func (r projectReporter) Progress(kind, name, status string) {
	r.cfg.Log.Debug("compose", "project", r.item.Name, "kind", kind, "name", name, "status", status)
}

func (r projectReporter) Finding(f compose.Finding) {
	if f.Severity == compose.Warning {
		r.warn(r.item, "%s", f)
	}
}

// openProject asks the peers only for an account that may do everything: as with `rookery compose`, their paths, their
// images and the import of files are for administrators. Any other learns what its own images declare.
func (p *pass) openProject(ctx context.Context, item delivery.Item, dryRun bool) (*deploy.Project, error) {
	record, err := p.projectRecord(ctx, item)
	if record != nil {
		err = p.checkOwner(ctx, item, record)
	}
	if err != nil {
		return nil, err
	}
	isAdmin, err := p.may(ctx, authorizationv1.ResourceAttributes{Verb: "*", Group: "*", Resource: "*"})
	if err != nil {
		return nil, err
	}
	unattended := &deploy.Unattended{
		Origin: fmt.Sprintf("Source %s/%s", p.source.Namespace, p.source.Name),
		Labels: map[string]string{workloads.SourceLabel: p.source.Owner()},
		Login:  func(repository string) ([]byte, error) { return logins.For(p.cfg.Logins, repository) },

		LoginAdvice: "add a login to the key " + delivery.SecretRegistries + " of the Source's Secret",
	}
	if p.cfg.Own != nil {
		own, err := rest.HTTPClientFor(p.cfg.Own)
		if err != nil {
			return nil, fmt.Errorf("read kubeconfig: %w", err)
		}
		if peers := (&facts.Client{Base: p.cfg.Own.Host, HTTP: own}); isAdmin && !p.cfg.Limited {
			unattended.Admin = peers
		} else {
			unattended.Inspect = p.inspector(peers, item.Namespace)
		}
	}
	client := deploy.Client{Config: p.cfg.REST, DryRun: dryRun, Report: projectReporter{p, item}, Unattended: unattended}
	return client.Open(ctx, item.Name)
}

func (p *pass) applyProject(ctx context.Context, model *types.Project) error {
	project, err := p.openProject(ctx, projectItem(model), false)
	if err == nil {
		err = project.Converge(ctx, model, p.mode == updating)
	}
	return p.about(projectItem(model), err)
}

func (h *rehearsal) addProject(ctx context.Context, preview *Preview, model *types.Project) error {
	item := projectItem(model)
	record, err := h.projectRecord(ctx, item)
	if apierrors.IsForbidden(err) && item.Namespace != h.source.Target() {
		return outOfReach(h.source, item.Namespace)
	} else if err != nil {
		return err
	}
	project, err := h.openProject(ctx, item, true)
	if err != nil {
		return err
	}
	objects, differences, err := project.Differences(ctx, model)
	if !slices.Contains(h.source.Status.Inventory, item) && record == nil {
		err = h.checkRename(ctx, preview, objects, err)
	}
	if err != nil {
		return err
	}
	change := Change{Item: item, Action: actionFor(record != nil)}
	for _, d := range differences {
		text, err := diff(d.Before, d.After)
		if change.Diff += text; err != nil {
			return err
		}
		member := Change{Item: itemOf(cmp.Or(d.After, d.Before)), Action: actionFor(d.Before != nil), Diff: text}
		if d.After == nil {
			member.Action = Delete
		}
		preview.Members = append(preview.Members, member)
	}
	if len(differences) > 0 {
		preview.Changes = append(preview.Changes, change)
	}
	for _, o := range objects {
		h.declared[itemOf(o)] = o
	}
	return h.addWorkloads(ctx, preview, objects, h.cfg.Logins)
}

var errNoRights = errors.New("the Source has no rights")

// outOfReach refuses a project in a namespace in which the Source has no rights.
func outOfReach(source *delivery.Source, namespace string) error {
	err := fmt.Errorf("a project has the namespace of its name, and %w in %s", errNoRights, namespace)
	switch {
	case source.Namespace != delivery.SiteNamespace: // adviseRights has the cure
		return err
	case source.Target() == metav1.NamespaceDefault: // no project may be there
		return fmt.Errorf("%w: give its ServiceAccount the role admin there", err)
	}
	return fmt.Errorf("%w: write `name: %s` into its file, or give it a Source of its own", err, source.Target())
}

// projectRecord is the ConfigMap that has the project's owner; nil if there is none.
func (p *pass) projectRecord(ctx context.Context, item delivery.Item) (*object, error) {
	return p.get(ctx, newItem(kindConfigMap, item.Namespace, deploy.RecordName))
}

// projectMembers are the objects that the cluster has of a project.
func (p *pass) projectMembers(ctx context.Context, item delivery.Item) (members []delivery.Item, _ string, _ error) {
	if record, err := p.projectRecord(ctx, item); record == nil || ownerOf(record) != p.source.Owner() {
		return nil, "", err
	}
	for _, kind := range []string{kindDeployment, kindDaemonSet, kindJob, kindClaim, kindConfigMap, kindSecret, kindService,
		"NetworkPolicy.networking.k8s.io", "Ingress.networking.k8s.io"} {
		all, err := p.list(ctx, kind, item.Namespace, compose.ProjectLabel+"="+item.Namespace)
		if err != nil {
			return nil, "", err
		}
		for _, o := range all {
			if len(o.OwnerReferences) == 0 && o.DeletionTimestamp == nil {
				members = append(members, newItem(kind, o.Namespace, o.Name))
			}
		}
	}
	return members, "up", nil
}

// pruneProject is `rookery compose down`. The project's claims become objects of the Source, and are pruned as such.
func (x *pruning) pruneProject(ctx context.Context, item delivery.Item) ([]delivery.Item, error) {
	record, err := x.projectRecord(ctx, item)
	if record == nil || ownerOf(record) != x.source.Owner() {
		return nil, err
	}
	if x.source.Spec.Prune == delivery.PruneNever {
		return []delivery.Item{item}, nil
	}
	project, err := x.openProject(ctx, item, false)
	if err == nil {
		err = project.Down(ctx, deploy.DownOptions{})
	}
	if err != nil {
		return nil, err
	}
	claims, err := x.list(ctx, kindClaim, item.Namespace, compose.ProjectLabel+"="+item.Namespace)
	var retained []delivery.Item
	for _, claim := range claims {
		// One that has an owner is also among the manifests.
		_, declared := claim.Annotations[delivery.ReleaseAnnotation]
		if err == nil && !declared {
			var kept []delivery.Item
			kept, err = x.pruneProjectClaim(ctx, &claim)
			retained = append(retained, kept...)
		}
	}
	if err != nil {
		return retained, err
	}
	return retained, x.setOwner(ctx, itemOf(record), record, nil)
}

func (x *pruning) pruneProjectClaim(ctx context.Context, claim *metav1.PartialObjectMetadata) ([]delivery.Item, error) {
	item := newItem(kindClaim, claim.Namespace, claim.Name)
	if err := x.setOwner(ctx, item, claim, new(x.source.Owner())); err != nil {
		return nil, err
	}
	// The copy of a read-only directory has nothing that the files have not.
	own := &pruning{pass: x.pass, withData: x.withData || claim.Labels[alias.KindLabel] == alias.Copy}
	return own.pruneObject(ctx, item, func(*object) (bool, error) { return false, nil })
}

// setOwner removes the label for nil.
func (p *pass) setOwner(ctx context.Context, item delivery.Item, o metav1.Object, owner *string) error {
	resource, err := p.resource(item)
	if err == nil {
		err = patchMetadata(ctx, resource, o, map[string]any{"labels": map[string]any{workloads.SourceLabel: owner}})
	}
	if absent(err) {
		return nil
	}
	return p.about(item, err)
}
