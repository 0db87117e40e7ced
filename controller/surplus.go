package controller

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/rebalance"
)

// withoutSurplus keeps Kubernetes' ReplicaSet controller from counting pods that are [rebalance.Surplus].
// It finds the pods of a ReplicaSet by an index of their controller.
type withoutSurplus struct{ coreinformers.PodInformer }

func (s withoutSurplus) Informer() cache.SharedIndexInformer {
	return surplusInformer{s.PodInformer.Informer()}
}

type surplusInformer struct{ cache.SharedIndexInformer }

func (i surplusInformer) GetIndexer() cache.Indexer {
	return surplusIndexer{i.SharedIndexInformer.GetIndexer()}
}

type surplusIndexer struct{ cache.Indexer }

func (i surplusIndexer) ByIndex(index, key string) ([]any, error) {
	objs, err := i.Indexer.ByIndex(index, key)
	pods := make([]*corev1.Pod, len(objs))
	for n, obj := range objs {
		pods[n] = obj.(*corev1.Pod)
	}
	return slices.DeleteFunc(objs, func(obj any) bool { return rebalance.Surplus(obj.(*corev1.Pod), pods) }), err
}
