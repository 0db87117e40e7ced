package controller

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/volume"
)

// withoutSurplus keeps Kubernetes' ReplicaSet controller from counting pods that are [rebalance.Surplus].
func withoutSurplus(e *env) coreinformers.PodInformer {
	return hidingPods{e.Core().V1().Pods(), rebalance.Surplus}
}

// withoutLost keeps Kubernetes' Deployment controller from waiting for pods that are [podoptions.Lost], which would
// hold up the strategy Recreate until their peer is back. Those with a volume of ours are waited for: they are fenced
// and deleted, or the new version would meet them on the same files.
func withoutLost(e *env) coreinformers.PodInformer {
	claims, volumes := e.Core().V1().PersistentVolumeClaims().Lister(), e.Core().V1().PersistentVolumes().Lister()
	return hidingPods{e.Core().V1().Pods(), func(pod *corev1.Pod, _ []*corev1.Pod) bool {
		return podoptions.Lost(pod) && len(volume.UsedBy(pod, claims, volumes)) == 0
	}}
}

// hides tells whether a controller is not to see one of the pods of an owner.
type hides func(pod *corev1.Pod, all []*corev1.Pod) bool

// hidingPods leaves pods out of the index by which Kubernetes' controllers find those of an owner.
type hidingPods struct {
	coreinformers.PodInformer
	hides
}

func (p hidingPods) Informer() cache.SharedIndexInformer {
	return hidingInformer{p.PodInformer.Informer(), p.hides}
}

type hidingInformer struct {
	cache.SharedIndexInformer
	hides
}

// AddEventHandler has a handler that hears only of deletions hear of lost pods as such.
func (i hidingInformer) AddEventHandler(h cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	if funcs, is := h.(cache.ResourceEventHandlerFuncs); is && funcs.UpdateFunc == nil {
		funcs.UpdateFunc = func(_, obj any) {
			if podoptions.Lost(obj.(*corev1.Pod)) {
				funcs.OnDelete(obj)
			}
		}
		h = funcs
	}
	return i.SharedIndexInformer.AddEventHandler(h)
}

func (i hidingInformer) GetIndexer() cache.Indexer {
	return hidingIndexer{i.SharedIndexInformer.GetIndexer(), i.hides}
}

type hidingIndexer struct {
	cache.Indexer
	hides
}

func (i hidingIndexer) ByIndex(index, key string) ([]any, error) {
	objs, err := i.Indexer.ByIndex(index, key)
	pods := make([]*corev1.Pod, len(objs))
	for n, obj := range objs {
		pods[n] = obj.(*corev1.Pod)
	}
	return slices.DeleteFunc(objs, func(obj any) bool { return i.hides(obj.(*corev1.Pod), pods) }), err
}
