package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/delivery"
	"github.com/rundigitalplatform/rookery/rollout/reload"
)

// summaries follows ConfigMaps and Secrets only in the namespaces that ask for it, and keeps none of their data.
// One goroutine uses it.
type summaries struct {
	client  kubernetes.Interface
	waker   waker
	watches map[watched]*summaryWatch
	running sync.WaitGroup
}

type watched struct{ namespace, kind string }

type summaryWatch struct {
	store cache.Store
	stop  context.CancelFunc
	used  bool // since the last sweep
}

// summary is what an informer stores in place of an object.
type summary struct {
	metav1.ObjectMeta
	object reload.Object
}

func summarize(obj any) (any, error) {
	o, is := reload.Summarize(obj)
	if !is {
		return obj, nil
	}
	meta := obj.(metav1.Object)
	return &summary{metav1.ObjectMeta{
		Namespace: meta.GetNamespace(), Name: meta.GetName(), ResourceVersion: meta.GetResourceVersion(),
	}, o}, nil
}

// list begins to follow the objects if it does not yet, until ctx ends or a sweep finds them unused.
func (s *summaries) list(ctx context.Context, of watched) ([]reload.Object, error) {
	if s.watches[of] == nil {
		if err := s.follow(ctx, of); err != nil {
			return nil, fmt.Errorf("watch the %ss of %s: %w", of.kind, of.namespace, err)
		}
	}
	s.watches[of].used = true
	var all []reload.Object
	for _, obj := range s.watches[of].store.List() {
		all = append(all, obj.(*summary).object)
	}
	return all, nil
}

func (s *summaries) follow(ctx context.Context, of watched) error {
	informer := coreinformers.NewConfigMapInformer(s.client, of.namespace, 0, nil)
	if of.kind == reload.Secret {
		informer = coreinformers.NewFilteredSecretInformer(s.client, of.namespace, 0, nil, func(o *metav1.ListOptions) {
			o.FieldSelector = "type!=helm.sh/release.v1,type!=" + string(corev1.SecretTypeBootstrapToken)
		})
	}
	if err := errors.Join(informer.SetTransform(summarize), s.waker.on(informer)); err != nil {
		return err
	}
	life, stop := context.WithCancel(ctx)
	s.running.Go(func() { informer.RunWithContext(life) })
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		stop()
		return context.Cause(ctx)
	}
	s.watches[of] = &summaryWatch{store: informer.GetStore(), stop: stop}
	return nil
}

// sweep ends the watches that were not listed since the last sweep.
func (s *summaries) sweep() {
	for of, w := range s.watches {
		if !w.used {
			w.stop()
			delete(s.watches, of)
		}
		w.used = false
	}
}

// sourceApplies tells whether a Source is changing objects in a workload's namespace.
func (r *reloader) sourceApplies(ctx context.Context, w workload) (bool, error) {
	if r.cfg.Kinds.Unused(delivery.Resource().GroupResource()) {
		return false, nil
	}
	objects, err := dynamic.NewForConfig(r.cfg.ClientConfig("system:rookery-controller", "system:masters"))
	if err != nil {
		return false, fmt.Errorf("make client: %w", err)
	}
	list, err := objects.Resource(delivery.Resource()).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("list Sources: %w", err)
	}
	changing := []delivery.Phase{delivery.Applying, delivery.Restoring, delivery.Reverting}
	for _, item := range list.Items {
		var s delivery.Source
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, &s); err != nil {
			return false, fmt.Errorf("read Source %s: %w", item.GetName(), err)
		}
		if s.Status.Update != nil && slices.Contains(changing, s.Status.Update.Phase) &&
			slices.ContainsFunc(s.Status.Inventory, func(i delivery.Item) bool { return i.Namespace == w.GetNamespace() }) {
			return true, nil
		}
	}
	return false, nil
}
