package controller

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/tools/cache"
)

// monitors feeds the garbage collector, which watches every kind there is. Of those for which the process has no informer
// anyway it reads only the metadata, and only from their first object on: most kinds never have one.
type monitors struct {
	*env
	objects metadata.Interface
}

func (m monitors) ForResource(resource schema.GroupVersionResource) (informers.GenericInformer, error) {
	if isShared(resource) {
		return m.Term.ForResource(resource)
	}
	generic := metadatainformer.NewFilteredMetadataInformer(m.objects, resource, all, 0, nil, nil)
	return &lazyInformer{GenericInformer: generic, SharedIndexInformer: generic.Informer(), env: m.env, kind: resource.GroupResource()}, nil
}

// lazyInformer is its own controller, which the collector runs for as long as the kind is served.
type lazyInformer struct {
	informers.GenericInformer
	cache.SharedIndexInformer
	env  *env
	kind schema.GroupResource

	collector cache.ResourceEventHandler
}

// AddEventHandlerWithResyncPeriod is called once, before Run, by the collector, which uses neither result. The handler is
// registered with the first object: that allocates its buffer.
func (i *lazyInformer) AddEventHandlerWithResyncPeriod(h cache.ResourceEventHandler, _ time.Duration) (cache.ResourceEventHandlerRegistration, error) {
	i.collector = h
	return i, nil
}

func (i *lazyInformer) Informer() cache.SharedIndexInformer { return i }

func (i *lazyInformer) GetController() cache.Controller { return i }

func (i *lazyInformer) Run(stop <-chan struct{}) { i.RunWithContext(wait.ContextForChannel(stop)) }

func (i *lazyInformer) RunWithContext(ctx context.Context) {
	err := i.env.cfg.Kinds.AwaitUse(ctx, i.kind)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		i.env.logger.Warn("a kind is watched that may have no objects", "kind", i.kind, "err", err)
	}
	if _, err := i.AddEventHandler(i.collector); err != nil {
		i.env.logger.Error("the garbage of a kind is not collected", "kind", i.kind, "err", err)
		return
	}
	i.SharedIndexInformer.RunWithContext(ctx)
}

func (i *lazyInformer) HasSynced() bool {
	return i.SharedIndexInformer.HasSynced() || i.env.cfg.Kinds.Unused(i.kind)
}

// isShared names the kinds whose informers other controllers, the scheduler or the
// agent run anyway.
func isShared(resource schema.GroupVersionResource) bool {
	switch resource.Group + "/" + resource.Version {
	case "/v1":
		switch resource.Resource {
		case "pods", "nodes", "services", "endpoints", "namespaces", "configmaps", "serviceaccounts", "persistentvolumes", "persistentvolumeclaims":
			return true
		}
	case "resource.k8s.io/v1":
		return resource.Resource != "resourceclaimtemplates"
	case "apps/v1", "batch/v1", "discovery.k8s.io/v1", "rbac.authorization.k8s.io/v1":
		return true
	}
	return false
}
