package scheduler

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/informers/core"
	"k8s.io/client-go/informers/internalinterfaces"
	"k8s.io/client-go/tools/cache"
)

// withoutFinished is a factory whose event handlers see a pod as deleted once it has succeeded or failed. Its listers
// still have such pods.
//
// Kubernetes' scheduler counts every pod that it hears of, with its requests, host ports and anti-affinity. It relies
// on a field selector in its own informer, which the one that this process shares cannot have.
type withoutFinished struct {
	informers.SharedInformerFactory
}

func (f withoutFinished) Core() core.Interface { return core.New(f, metav1.NamespaceAll, nil) }

func (f withoutFinished) InformerFor(obj runtime.Object, build internalinterfaces.NewInformerFunc) cache.SharedIndexInformer {
	informer := f.SharedInformerFactory.InformerFor(obj, build)
	if _, ok := obj.(*corev1.Pod); ok {
		return unfinishedPods{informer}
	}
	return informer
}

type unfinishedPods struct{ cache.SharedIndexInformer }

func (i unfinishedPods) AddEventHandler(h cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	return i.SharedIndexInformer.AddEventHandler(cache.FilteringResourceEventHandler{FilterFunc: unfinished, Handler: h})
}

func unfinished(obj any) bool {
	if tombstone, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = tombstone.Obj
	}
	pod, ok := obj.(*corev1.Pod)
	return !ok || pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}
