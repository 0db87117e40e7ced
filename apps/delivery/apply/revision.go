package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

// revision is Contents as this cluster takes them: each object has its namespace and its owner, and charts are rendered.
type revision struct {
	objects  []*object
	releases []*release
	// kinds are the revision's CustomResourceDefinitions, by the kind that they define.
	kinds map[schema.GroupKind]*object
	// implied are the namespaces that are created although no manifest has them.
	implied []string
}

// standalone are the objects that no Helm release writes: the plain manifests, and the charts' crds directories.
func (r *revision) standalone() []*object {
	objects := slices.Clone(r.objects)
	for _, rel := range r.releases {
		objects = append(objects, rel.definitions...)
	}
	return objects
}

// all are the objects that last, but for those of Compose projects.
func (r *revision) all() []*object {
	objects := slices.Clone(r.objects)
	for _, rel := range r.releases {
		objects = append(objects, rel.objects...)
	}
	return objects
}

func (r *revision) define(objects []*object) {
	for _, o := range objects {
		if kindOf(o) == kindDefinition {
			r.kinds[definedBy(o)] = o
		}
	}
}

func definedBy(crd *object) schema.GroupKind {
	return schema.GroupKind{Group: text(crd, "spec", "group"), Kind: text(crd, "spec", "names", "kind")}
}

// read changes nothing in the cluster, nor in contents.
func (p *pass) read(ctx context.Context, contents *render.Contents) (*revision, error) {
	r := &revision{kinds: map[schema.GroupKind]*object{}}
	for _, o := range contents.Objects {
		r.objects = append(r.objects, o.DeepCopy())
	}
	r.define(r.objects)
	if err := p.readReleases(ctx, r, contents.Releases); err != nil {
		return nil, err
	}
	var errs []error
	p.places = map[delivery.Item]string{}
	for i, o := range r.objects {
		err := p.prepare(o, r.kinds, delivery.Item{})
		p.places[itemOf(o)] = contents.Place(contents.Objects[i])
		errs = append(errs, p.about(itemOf(o), err))
	}
	errs = append(errs, p.leaveTarget(ctx, r))
	for _, rel := range r.releases {
		err := p.prepareAll(slices.Concat(rel.objects, rel.hooks, rel.definitions), r.kinds, rel.item)
		errs = append(errs, p.about(rel.item, err))
		r.implied = append(r.implied, rel.item.Namespace)
	}
	implied := []string{p.source.Target()}
	for _, model := range contents.Projects {
		implied = append(implied, translate.Namespace(model.Name))
	}
	for _, o := range r.objects {
		if slices.Contains(implied, o.GetNamespace()) {
			r.implied = append(r.implied, o.GetNamespace())
		}
	}
	p.declared = map[delivery.Item]*object{}
	for _, o := range r.all() {
		p.declared[itemOf(o)] = o
	}
	slices.Sort(r.implied)
	r.implied = slices.Compact(r.implied)
	return r, errors.Join(errors.Join(errs...), r.checkNames())
}

// leaveTarget takes the manifest of the target namespace out of a revision, if the account has rights only inside that.
func (p *pass) leaveTarget(ctx context.Context, r *revision) error {
	target := newItem(kindNamespace, "", p.source.Target())
	i := slices.IndexFunc(r.objects, func(o *object) bool { return itemOf(o) == target })
	if i < 0 {
		return nil
	}
	may, err := p.may(ctx, authorizationv1.ResourceAttributes{
		Verb: "patch", Resource: "namespaces", Namespace: target.Name, Name: target.Name,
	})
	if err != nil || may {
		return err
	}
	live, err := p.get(ctx, target)
	if err != nil && !apierrors.IsForbidden(err) {
		return err
	}
	if keys := metadataToSet(r.objects[i], cmp.Or(live, &object{})); len(keys) > 0 {
		p.warn(target, "only an administrator may set %s: ask one to, or remove that from the files", strings.Join(keys, ", "))
	}
	r.objects = slices.Delete(r.objects, i, i+1)
	return nil
}

// metadataToSet names the labels and annotations of a manifest that the live object does not have so.
func metadataToSet(o, live *object) (keys []string) {
	for part, values := range map[string]map[string]string{"labels": o.GetLabels(), "annotations": o.GetAnnotations()} {
		for key, value := range values {
			if key != workloads.SourceLabel && key != delivery.ReleaseAnnotation && field(live, "metadata", part, key) != value {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// prepare makes an object ready to be applied, as part of a release or, with the zero Item, as a plain manifest.
func (p *pass) prepare(o *object, kinds map[schema.GroupKind]*object, release delivery.Item) error {
	err := errors.Join(p.place(o, kinds, cmp.Or(release.Namespace, p.source.Target())), normalize(o, release.Name != ""))
	set(o, p.source.Owner(), "metadata", "labels", workloads.SourceLabel)
	set(o, releaseName(release), "metadata", "annotations", delivery.ReleaseAnnotation)
	return err
}

func (p *pass) prepareAll(objects []*object, kinds map[schema.GroupKind]*object, release delivery.Item) (all error) {
	for _, o := range objects {
		err := p.prepare(o, kinds, release)
		all = errors.Join(all, p.about(itemOf(o), err))
	}
	return all
}

// place gives an object a namespace if its kind has one, and else takes it away. An unknown kind is taken to have one;
// applying it says that it is unknown.
func (p *pass) place(o *object, kinds map[schema.GroupKind]*object, namespace string) error {
	kind, namespaced := o.GroupVersionKind().GroupKind(), true
	if crd := kinds[kind]; crd != nil {
		namespaced = text(crd, "spec", "scope") != "Cluster"
	} else if mapping, err := p.mapping(kind); err == nil {
		namespaced = mapping.Scope.Name() == meta.RESTScopeNameNamespace
	} else if !absent(err) {
		return err
	}
	if !namespaced {
		o.SetNamespace("")
	} else if o.GetNamespace() == "" {
		o.SetNamespace(namespace)
	}
	return nil
}

// checkNames finds objects that have no name, or that two parts of the revision would write in turn.
func (r *revision) checkNames() error {
	var errs []error
	seen := map[delivery.Item]string{}
	check := func(objects []*object, part string) {
		for _, o := range objects {
			switch first, twice := seen[itemOf(o)]; {
			case o.GetName() == "":
				errs = append(errs, fmt.Errorf("a %s of %s has no metadata.name: give it one", o.GetKind(), part))
			case twice:
				errs = append(errs, fmt.Errorf("%s is declared by %s and again by %s: remove one", itemOf(o), first, part))
			}
			seen[itemOf(o)] = part
		}
	}
	check(r.objects, "the manifests")
	for _, rel := range r.releases {
		check(rel.objects, rel.item.String())
	}
	return errors.Join(errs...)
}

// items has, of the objects in releases, only those that hold data. The others come and go with their release.
func (r *revision) items(contents *render.Contents) (items []delivery.Item) {
	for _, o := range r.objects {
		items = append(items, itemOf(o))
	}
	for _, rel := range r.releases {
		items = append(items, rel.item)
		for _, o := range rel.objects {
			if HoldsData(itemOf(o)) {
				items = append(items, itemOf(o))
			}
		}
	}
	for _, model := range contents.Projects {
		items = append(items, projectItem(model))
	}
	return items
}

// Items are those of a Preview, without a dry run.
func (a *Applier) Items(ctx context.Context, contents *render.Contents) ([]delivery.Item, error) {
	r, err := a.begin().read(ctx, contents)
	if err != nil {
		return nil, contents.Conceal(err)
	}
	return r.items(contents), nil
}
