package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/control/rollout/reload"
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
