package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/kubernetes/pkg/controller/namespace"

	"github.com/rundigitalplatform/rookery/api/carried"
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
	discover = func() ([]*metav1.APIResourceList, error) { // before each namespace is emptied; an error keeps that
		if err := e.revokeSocketGrants(ctx); err != nil {
			return nil, fmt.Errorf("revoke the grants of docker.sock: %w", err)
		}
		return e.usedKinds()
	}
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

// revokeSocketGrants takes the ServiceAccounts of terminating namespaces out of the ClusterRoleBindings of docker.sock.
// A later namespace of the same name would inherit them.
func (e *env) revokeSocketGrants(ctx context.Context) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	bindings := client.RbacV1().ClusterRoleBindings()
	all, err := bindings.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	terminating := func(s rbacv1.Subject) bool {
		of, err := e.Core().V1().Namespaces().Lister().Get(s.Namespace)
		return err == nil && of.DeletionTimestamp != nil
	}
	for _, b := range all.Items {
		if !carried.IsSocketRole(b.RoleRef.Name) || !slices.ContainsFunc(b.Subjects, terminating) {
			continue
		}
		if b.Subjects = slices.DeleteFunc(b.Subjects, terminating); len(b.Subjects) == 0 {
			err = bindings.Delete(ctx, b.Name, *metav1.NewRVDeletionPrecondition(b.ResourceVersion))
		} else {
			_, err = bindings.Update(ctx, &b, metav1.UpdateOptions{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
