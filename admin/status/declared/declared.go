// Package declared reads the objects that package status compares, from this peer's own state, so also without a quorum.
// It starts no informer: kinds that have none are listed, and only when the state has changed. Package peer calls it.
package declared

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
)

// API is this peer's. [apiserver.Server] is one.
type API interface {
	ClientConfig(name string, groups ...string) *rest.Config
	Informers() informers.SharedInformerFactory
	// Used tells that there is an object of a kind. Listing one that is not built in would load its definition.
	Used(schema.GroupResource) bool
}

// Reader may be used concurrently. Make it with [New].
type Reader struct {
	// Sources lists them without their definition. It is set before the first Read; nil: there are none.
	Sources func() ([]*delivery.Source, error)

	api     API
	client  kubernetes.Interface
	dynamic dynamic.Interface
	log     *slog.Logger

	mu       sync.Mutex
	listed   status.Objects // the kinds without an informer
	revision int64          // of the state when they were listed
}

// New has no other effect.
func New(api API, log *slog.Logger) (*Reader, error) {
	cfg := api.ClientConfig("system:rookery-status", "system:masters")
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	others, err := dynamic.NewForConfig(cfg)
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	return &Reader{api: api, client: client, dynamic: others, log: log}, nil
}

// Read returns the objects, with Now, Events and Revisions. revision is that of the state now. With an error, the kinds that could
// not be read are as they were last time.
func (r *Reader) Read(ctx context.Context, revision int64) (status.Objects, error) {
	r.mu.Lock()
	o, known := r.listed, r.revision == revision
	r.mu.Unlock()
	var errs []error
	if !known {
		if err := r.list(ctx, &o); err != nil {
			errs, revision = append(errs, err), 0
		}
		r.mu.Lock()
		r.listed, r.revision = o, revision
		r.mu.Unlock()
	}
	f := r.api.Informers()
	core := f.Core().V1()
	errs = append(errs, cached(&o.Namespaces, core.Namespaces().Lister().List), cached(&o.Nodes, core.Nodes().Lister().List),
		cached(&o.Pods, core.Pods().Lister().List), cached(&o.Services, core.Services().Lister().List),
		cached(&o.Claims, core.PersistentVolumeClaims().Lister().List), cached(&o.Volumes, core.PersistentVolumes().Lister().List),
		cached(&o.Slices, f.Discovery().V1().EndpointSlices().Lister().List), cached(&o.Ingresses, f.Networking().V1().Ingresses().Lister().List),
		cached(&o.Classes, f.Storage().V1().StorageClasses().Lister().List))
	o.RBAC = confinement.ReadRBAC(f.Rbac().V1())
	o.Now, o.Events = time.Now(), func(obj metav1.Object) []corev1.Event { return r.Events(ctx, obj) }
	o.Revisions = func(obj metav1.Object) []appsv1.ControllerRevision { return r.revisions(ctx, obj) }
	return o, errors.Join(errs...)
}

func cached[T any](into *[]T, list func(labels.Selector) ([]T, error)) (err error) {
	*into, err = list(labels.Everything())
	return err
}

func (r *Reader) list(ctx context.Context, o *status.Objects) error {
	apps, batch, hooks := r.client.AppsV1(), r.client.BatchV1(), r.client.AdmissionregistrationV1()
	// Those of Deployments are many, and say nothing more.
	loneSets := func(ctx context.Context, options metav1.ListOptions) (*appsv1.ReplicaSetList, error) {
		options.LabelSelector = "!" + appsv1.DefaultDeploymentUniqueLabelKey
		return apps.ReplicaSets("").List(ctx, options)
	}
	return errors.Join(
		listed(ctx, &o.Deployments, apps.Deployments("").List), listed(ctx, &o.ReplicaSets, loneSets),
		listed(ctx, &o.StatefulSets, apps.StatefulSets("").List), listed(ctx, &o.DaemonSets, apps.DaemonSets("").List),
		listed(ctx, &o.Jobs, batch.Jobs("").List), listed(ctx, &o.CronJobs, batch.CronJobs("").List),
		listed(ctx, &o.Autoscalers, r.client.AutoscalingV2().HorizontalPodAutoscalers("").List),
		r.listOthers(ctx, o), r.listSources(o), r.listCheckpoints(ctx, o), r.getRebalancing(ctx, o), r.listUnfinishedProjects(ctx, o),
		r.listDevices(ctx, o),
		listed(ctx, &o.MutatingWebhooks, hooks.MutatingWebhookConfigurations().List),
		listed(ctx, &o.ValidatingWebhooks, hooks.ValidatingWebhookConfigurations().List),
	)
}

// listDevices asks the API only if a pod has ResourceClaims.
func (r *Reader) listDevices(ctx context.Context, o *status.Objects) error {
	pods, _ := r.api.Informers().Core().V1().Pods().Lister().List(labels.Everything()) // a cache cannot fail
	devices, err := inventory.Read(ctx, r.client.ResourceV1(), pods)
	if err == nil {
		o.Devices = devices
	}
	return err
}

func (r *Reader) listSources(o *status.Objects) error {
	if r.Sources == nil {
		return nil
	}
	all, err := r.Sources()
	if err == nil {
		o.Sources = all
	}
	return err
}

func (r *Reader) getRebalancing(ctx context.Context, o *status.Objects) error {
	state, err := r.client.CoreV1().ConfigMaps(rebalance.StateNamespace).Get(ctx, rebalance.StateName, metav1.GetOptions{ResourceVersion: "0"})
	switch {
	case apierrors.IsNotFound(err):
		o.Rebalancing = nil
	case err != nil:
		return fmt.Errorf("read the state of rebalancing: %w", err)
	default:
		o.Rebalancing = state
	}
	return nil
}

// listed lists a kind from the local state. With an error, into stays as it is.
func listed[T metav1.Object, L runtime.Object](ctx context.Context, into *[]T, list func(context.Context, metav1.ListOptions) (L, error)) error {
	var all []T
	result, err := list(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err == nil {
		err = meta.EachListItem(result, func(obj runtime.Object) error {
			obj.(T).SetManagedFields(nil) // half of what is kept here
			all = append(all, obj.(T))
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("list %T: %w", *new(T), err)
	}
	*into = all
	return nil
}

// listOthers lists the kinds that say by their conditions whether they work.
func (r *Reader) listOthers(ctx context.Context, o *status.Objects) error {
	kinds := []schema.GroupVersionResource{
		{Group: "snapshot.storage.k8s.io", Version: "v1", Resource: "volumesnapshots"},
		{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"},
	}
	for _, resource := range []string{"gateways", "listenersets", "httproutes", "grpcroutes", "tlsroutes", "backendtlspolicies"} {
		kinds = append(kinds, schema.GroupVersionResource{Group: "gateway.networking.k8s.io", Version: "v1", Resource: resource})
	}
	var all []*unstructured.Unstructured
	for _, kind := range slices.DeleteFunc(kinds, func(kind schema.GroupVersionResource) bool { return !r.api.Used(kind.GroupResource()) }) {
		var some []*unstructured.Unstructured
		if err := listed(ctx, &some, r.dynamic.Resource(kind).List); err != nil {
			return fmt.Errorf("%s: %w", kind.Resource, err)
		}
		all = append(all, some...)
	}
	for _, obj := range all {
		delete(obj.Object, "spec")
	}
	o.Others = all
	return nil
}

// listCheckpoints asks the API only if there are some.
func (r *Reader) listCheckpoints(ctx context.Context, o *status.Objects) error {
	var objects []*unstructured.Unstructured
	if kind := checkpoint.Resource(); r.api.Used(kind.GroupResource()) {
		if err := listed(ctx, &objects, r.dynamic.Resource(kind).List); err != nil {
			return fmt.Errorf("%s: %w", kind.Resource, err)
		}
	}
	all := make([]*checkpoint.Checkpoint, len(objects))
	for i, obj := range objects {
		var err error
		if all[i], err = checkpoint.Decode(obj); err != nil {
			return err
		}
	}
	o.Checkpoints = all
	return nil
}

// Events are those about an object; none if they cannot be read, which is logged.
func (r *Reader) Events(ctx context.Context, obj metav1.Object) []corev1.Event {
	about := fields.OneTermEqualSelector("involvedObject.uid", string(obj.GetUID()))
	list, err := r.client.CoreV1().Events(obj.GetNamespace()).List(ctx, metav1.ListOptions{FieldSelector: about.String(), ResourceVersion: "0"})
	if err != nil {
		r.log.Warn("events are not readable", "object", obj.GetNamespace()+"/"+obj.GetName(), "err", err)
		return nil
	}
	return list.Items
}
