package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/quota/v1/generic"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/tools/cache"
	stockcontroller "k8s.io/kubernetes/pkg/controller"
	"k8s.io/kubernetes/pkg/controller/resourcequota"
	quotainstall "k8s.io/kubernetes/pkg/quota/v1/install"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// recount is how often a quota's use is counted from the start, as upstream.
const recount = 5 * time.Minute

// runResourceQuota keeps the status of ResourceQuotas, by which creations are allowed.
func runResourceQuota(ctx context.Context, e *env) error {
	objects, err := metadata.NewForConfig(e.config)
	if err != nil {
		return fmt.Errorf("make metadata client: %w", err)
	}
	charged := func(resource schema.GroupVersionResource) (cache.GenericLister, error) {
		lister, err := generic.ListerFuncForResourceFunc(e.ForResource)(resource)
		return chargedLister{lister}, err
	}
	quotas, err := quotainstall.NewQuotaConfigurationForControllers(charged, e.Term)
	if err != nil {
		return fmt.Errorf("build quota evaluators: %w", err)
	}
	started := make(chan struct{})
	close(started) // the process runs the shared informers
	graph := &quotaInformers{term: e.Term, metadata: metadatainformer.NewSharedInformerFactory(objects, 0)}
	discover := e.client.Discovery().(discovery.ServerResourcesInterface).ServerPreferredNamespacedResources
	c, err := resourcequota.NewController(ctx, &resourcequota.ControllerOptions{
		QuotaClient:               e.client.CoreV1(),
		ResourceQuotaInformer:     e.Core().V1().ResourceQuotas(),
		ResyncPeriod:              stockcontroller.StaticResyncPeriodFunc(recount),
		InformerFactory:           graph,
		ReplenishmentResyncPeriod: stockcontroller.NoResyncPeriodFunc,
		DiscoveryFunc:             discover,
		IgnoredResourcesFunc:      quotainstall.DefaultIgnoredResources,
		InformersStarted:          started,
		Registry:                  generic.NewRegistry(quotas.Evaluators()),
		UpdateFilter:              changesUsage,
	})
	if err != nil {
		return fmt.Errorf("make controller: %w", err)
	}
	e.Start(ctx.Done())
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.Sync(ctx, discover, discoverEvery) })
	// Whatever ends Run, nothing of it may outlive this life.
	defer func() {
		cancel()
		running.Wait()
		graph.metadata.Shutdown()
	}()
	c.Run(ctx, workers)
	return nil
}

// quotaInformers feeds the quotas, which count every kind there is:
// from the shared informer where the process has one anyway, else only the
// metadata, so that Secrets and the like are not held in memory for them.
type quotaInformers struct {
	term     *Term
	metadata metadatainformer.SharedInformerFactory
}

func (g *quotaInformers) ForResource(resource schema.GroupVersionResource) (informers.GenericInformer, error) {
	if isShared(resource) {
		return g.term.ForResource(resource)
	}
	kind := g.metadata.ForResource(resource)
	return unawaited{kind, kind.Informer()}, nil
}

func (g *quotaInformers) Start(stop <-chan struct{}) {
	g.term.Start(stop)
	g.metadata.Start(stop)
}

// unawaited is an informer for which the quota controller does not wait. It would count nothing, pods neither, while
// one kind cannot be listed because its conversion webhook or extension server is down. The use of that kind alone
// stays as it was, since its lister fails until the informer has synced.
type unawaited struct {
	informers.GenericInformer
	cache.SharedIndexInformer
}

func (u unawaited) Informer() cache.SharedIndexInformer { return u }

func (u unawaited) GetController() cache.Controller {
	return alwaysSynced{u.SharedIndexInformer.GetController()}
}

type alwaysSynced struct{ cache.Controller }

func (alwaysSynced) HasSynced() bool { return true }

// chargedLister leaves out the pods that are [uncharged], which would use up the quota of their replacements.
type chargedLister struct{ cache.GenericLister }

func (l chargedLister) ByNamespace(namespace string) cache.GenericNamespaceLister {
	return chargedNamespace{l.GenericLister.ByNamespace(namespace)}
}

type chargedNamespace struct{ cache.GenericNamespaceLister }

func (l chargedNamespace) List(selector labels.Selector) ([]runtime.Object, error) {
	all, err := l.GenericNamespaceLister.List(selector)
	return slices.DeleteFunc(all, func(obj runtime.Object) bool { return uncharged(obj) }), err
}

// changesUsage tells the updates after which a quota is counted again.
func changesUsage(resource schema.GroupVersionResource, old, now any) bool {
	return uncharged(old) != uncharged(now) || quotainstall.DefaultUpdateFilter()(resource, old, now)
}

// uncharged tells a lost pod that has run. Replacements that name the dead peer are lost too, and have to stay bounded.
func uncharged(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && givenUp(pod) && pod.Status.Phase != corev1.PodPending
}

func isLostPod(obj any) bool {
	pod, is := obj.(*corev1.Pod)
	return is && podoptions.Lost(pod)
}
