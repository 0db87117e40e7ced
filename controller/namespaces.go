package controller

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/kubernetes/pkg/controller/namespace"
)

// These are upstream's defaults. The workers mostly wait for the quorum, and share its round trips.
const (
	namespaceResync  = 5 * time.Minute
	namespaceWorkers = 10
)

func runNamespace(ctx context.Context, e *env) error {
	objects, err := metadata.NewForConfig(e.config)
	if err != nil {
		return fmt.Errorf("make metadata client: %w", err)
	}
	// The constructor needs all kinds, and ends the process if it is told of none.
	served, err := e.client.Discovery().ServerPreferredNamespacedResources()
	if len(served) == 0 {
		return fmt.Errorf("discover kinds: %w", err)
	}
	discover := func() ([]*metav1.APIResourceList, error) { return served, err }
	c := namespace.NewNamespaceController(ctx, e.client, objects, func() ([]*metav1.APIResourceList, error) { return discover() },
		e.Core().V1().Namespaces(), namespaceResync, corev1.FinalizerKubernetes)
	discover = e.usedKinds
	return e.runWorkers(ctx, c.Run, namespaceWorkers)
}

// usedKinds are the namespaced kinds that may have objects. To empty a namespace of any other would take two linearizable
// reads, and load a custom kind's schemas for good. The controller has just read the namespace, so this peer is current.
func (e *env) usedKinds() ([]*metav1.APIResourceList, error) {
	served, err := e.client.Discovery().ServerPreferredNamespacedResources()
	return discovery.FilteredBy(discovery.ResourcePredicateFunc(func(groupVersion string, r *metav1.APIResource) bool {
		gv, err := schema.ParseGroupVersion(groupVersion)
		return err != nil || !e.cfg.Kinds.Unused(gv.WithResource(r.Name).GroupResource())
	}), served), err
}
