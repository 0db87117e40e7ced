package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"helm.sh/helm/v4/pkg/kube"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// helmClient is Helm's access to the cluster: kube.Interface, kube.Waiter and action.RESTClientGetter. Helm renders,
// keeps the history and orders the hooks; objects are written and deleted by the same rules as plain manifests.
type helmClient struct {
	ctx     context.Context // Helm's interfaces pass none
	pruning *pruning
	release delivery.Item
	// rendering is set for a dry run, which needs no objects from Helm.
	rendering bool
	// before are the objects of the revisions that this one replaces.
	before []delivery.Item
	// failure is that of a Delete, which Helm only logs.
	failure error
	hooks   hookRun
}

// newHelmClient is for one install, upgrade, rollback or uninstall. The digest is that of the chart and values, if any.
func (x *pruning) newHelmClient(ctx context.Context, release delivery.Item, digest string) *helmClient {
	return &helmClient{ctx: ctx, pruning: x, release: release, hooks: hookRun{id: x.runID(digest)}}
}

func (c *helmClient) ToRESTConfig() (*rest.Config, error) {
	return rest.CopyConfig(c.pruning.cfg.REST), nil
}
func (c *helmClient) ToRESTMapper() (meta.RESTMapper, error) { return c.pruning.mapper, nil }
func (c *helmClient) ToDiscoveryClient() (discovery.CachedDiscoveryInterface, error) {
	return c.pruning.discovery, nil
}

func (c *helmClient) IsReachable() error                               { return c.ctx.Err() }
func (c *helmClient) GetWaiter(kube.WaitStrategy) (kube.Waiter, error) { return c, nil }

// Build also takes kinds that are not served, or not yet.
func (c *helmClient) Build(manifest io.Reader, _ bool) (list kube.ResourceList, _ error) {
	if c.rendering {
		return nil, nil
	}
	objects, err := decode(manifest)
	if err != nil {
		return nil, err
	}
	p := c.pruning.pass
	r := &revision{kinds: map[schema.GroupKind]*object{}}
	r.define(objects)
	if err := p.prepareAll(objects, r.kinds, c.release); err != nil {
		return nil, err
	}
	for _, o := range objects {
		info, err := p.infoOf(o)
		if err != nil {
			return nil, p.about(itemOf(o), err)
		}
		list = append(list, info)
	}
	return list, nil
}

func (a *Applier) infoOf(o *object) (*resource.Info, error) {
	kind := o.GroupVersionKind()
	mapping, err := a.mapping(kind.GroupKind(), kind.Version)
	if absent(err) {
		mapping, err = &meta.RESTMapping{GroupVersionKind: kind, Scope: meta.RESTScopeNamespace}, nil
		if mapping.Resource, _ = meta.UnsafeGuessKindToResource(kind); o.GetNamespace() == "" {
			mapping.Scope = meta.RESTScopeRoot
		}
	}
	if err != nil {
		return nil, err
	}
	config := rest.CopyConfig(a.cfg.REST)
	config.ContentConfig = resource.UnstructuredPlusDefaultContentConfig()
	config.GroupVersion, config.APIPath = new(kind.GroupVersion()), dynamic.LegacyAPIPathResolverFunc(kind)
	client, err := rest.RESTClientForConfigAndClient(config, a.http)
	return &resource.Info{Client: client, Mapping: mapping, Namespace: o.GetNamespace(), Name: o.GetName(), Object: o}, err
}

func objectsOf(list kube.ResourceList) (objects []*object) {
	for _, info := range list {
		objects = append(objects, info.Object.(*object))
	}
	return objects
}

func isHooks(list kube.ResourceList) bool { return len(list) > 0 && isHook(objectsOf(list)[0]) }

// Create is called for a hook, and for the first revision.
func (c *helmClient) Create(list kube.ResourceList, _ ...kube.ClientCreateOption) (*kube.Result, error) {
	if !isHooks(list) {
		return c.Update(nil, list)
	}
	return &kube.Result{}, c.eachHook(list, c.createHook)
}

// Update also prunes what only a failed revision had, which Helm would leave.
func (c *helmClient) Update(_, target kube.ResourceList, _ ...kube.ClientUpdateOption) (*kube.Result, error) {
	objects := objectsOf(target)
	c.hooks.beginPost()
	if err := c.pruning.writeStages(c.ctx, objects, namespaces, customResources); err != nil {
		return &kube.Result{}, err
	}
	_, err := c.drop(filter(c.before, func(item delivery.Item) bool {
		// What holds data is an Item of its own, and is pruned when the update is good.
		return !HoldsData(item) && c.pruning.declared[item] == nil &&
			!slices.ContainsFunc(objects, func(o *object) bool { return itemOf(o) == item })
	}))
	return &kube.Result{}, err
}

// drop prunes objects of the release, unless another part of the Source has taken them over.
func (c *helmClient) drop(items []delivery.Item) (retained []delivery.Item, _ error) {
	x := c.pruning
	return x.inStages(items, func(item delivery.Item) ([]delivery.Item, error) {
		return x.pruneObject(c.ctx, item, func(live *object) (bool, error) {
			return releaseOf(live) != releaseName(c.release), nil
		})
	})
}

// Delete is called for a hook, by its policy, and to uninstall.
func (c *helmClient) Delete(list kube.ResourceList, _ metav1.DeletionPropagation) (*kube.Result, []error) {
	if isHooks(list) {
		c.failure = c.eachHook(list, c.deleteHook)
	} else {
		c.hooks.beginPost()
		_, c.failure = c.drop(c.before)
	}
	if c.failure != nil {
		return nil, []error{c.failure}
	}
	return &kube.Result{}, nil
}

// Health waits for a release's objects, and removeHook for a hook's end.
func (*helmClient) Wait(kube.ResourceList, time.Duration) error          { return nil }
func (*helmClient) WaitWithJobs(kube.ResourceList, time.Duration) error  { return nil }
func (*helmClient) WaitForDelete(kube.ResourceList, time.Duration) error { return nil }

// Nobody reads the output of hooks here: a failed one stays, with its log, unless its policy deletes it.
func (*helmClient) GetPodList(string, metav1.ListOptions) (*corev1.PodList, error) {
	return &corev1.PodList{}, nil
}

func (*helmClient) OutputContainerLogsForPodList(*corev1.PodList, string, func(_, _, _ string) io.Writer) error {
	return nil
}

// Only `helm status` calls Get and BuildTable.
func (*helmClient) Get(kube.ResourceList, bool) (map[string][]runtime.Object, error) {
	return nil, fmt.Errorf("get a release's objects: %w", errors.ErrUnsupported)
}

func (*helmClient) BuildTable(io.Reader, bool) (kube.ResourceList, error) {
	return nil, fmt.Errorf("get a release's objects: %w", errors.ErrUnsupported)
}
