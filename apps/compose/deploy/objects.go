package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// The kinds that a project has.
const (
	kindNamespace  = "Namespace"
	kindConfigMap  = "ConfigMap"
	kindSecret     = "Secret"
	kindClaim      = "PersistentVolumeClaim"
	kindService    = "Service"
	kindPolicy     = "NetworkPolicy"
	kindIngress    = "Ingress"
	kindAccount    = "ServiceAccount"
	kindBinding    = "RoleBinding"
	kindDeployment = "Deployment"
	kindDaemonSet  = "DaemonSet"
	kindJob        = "Job"
	kindReplicaSet = "ReplicaSet"
	kindPod        = "Pod"
	kindRevision   = "ControllerRevision"
)

const (
	// applier is the field manager of what a plan says, and patcher that of what the other verbs set.
	applier = "rookery-compose"
	patcher = "rookery-compose-verbs"
	// parallel requests hide the round trips, and stay within one user's share of a small peer.
	parallel = 12
)

type object = unstructured.Unstructured

// key names an object of the project.
type key struct{ kind, name string }

func keyOf(o *object) key { return key{o.GetKind(), o.GetName()} }

func (k key) String() string { return strings.ToLower(k.kind) + "/" + k.name }

func workloadKinds() []string { return []string{kindDeployment, kindDaemonSet, kindJob} }

func isWorkload(o *object) bool { return slices.Contains(workloadKinds(), o.GetKind()) }

// supportKinds are those that go when no workload needs them.
func supportKinds() []string {
	return []string{kindIngress, kindService, kindPolicy, kindConfigMap, kindSecret, kindBinding, kindAccount}
}

// allKinds are those that a plan may have, and those that its workloads make.
func allKinds() []string {
	return append(workloadKinds(), kindReplicaSet, kindPod, kindConfigMap, kindSecret, kindClaim, kindService, kindPolicy,
		kindIngress, kindAccount, kindBinding)
}

// resource is the client for a kind. All kinds are built in, so it needs no discovery.
func (p *Project) resource(kind, namespace string) dynamic.ResourceInterface {
	gvk := schema.GroupVersionKind{Version: "v1", Kind: kind}
	switch kind {
	case kindDeployment, kindDaemonSet, kindReplicaSet, kindRevision:
		gvk.Group = "apps"
	case kindJob:
		gvk.Group = "batch"
	case kindPolicy, kindIngress:
		gvk.Group = "networking.k8s.io"
	case kindBinding:
		gvk.Group = "rbac.authorization.k8s.io"
	case kindNamespace:
		namespace = ""
	}
	resource, _ := meta.UnsafeGuessKindToResource(gvk)
	return p.dynamic.Resource(resource).Namespace(namespace)
}

// inventory is objects of the project's namespace.
type inventory map[key]*object

// of returns the objects of these kinds, by kind and then by name.
func (in inventory) of(kinds ...string) (found []*object) {
	for _, kind := range kinds {
		of := slices.DeleteFunc(slices.Collect(maps.Values(in)), func(o *object) bool { return o.GetKind() != kind })
		slices.SortFunc(of, func(a, b *object) int { return strings.Compare(a.GetName(), b.GetName()) })
		found = append(found, of...)
	}
	return found
}

// list reads all objects of these kinds in the namespace, also those that are not the project's.
func (p *Project) list(ctx context.Context, kinds ...string) (inventory, error) {
	lists := make([]*unstructured.UnstructuredList, len(kinds))
	err := each(kinds, func(i int, kind string) (err error) {
		lists[i], err = p.resource(kind, p.Namespace).List(ctx, metav1.ListOptions{})
		if apierrors.IsForbidden(err) && (kind == kindAccount || kind == kindBinding) {
			lists[i] = &unstructured.UnstructuredList{} // only docker.sock needs these rights, and its dry run says so
		} else if err != nil {
			return fmt.Errorf("list the objects of project %s: %w", p.Name, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	in := inventory{}
	for _, list := range lists {
		for i := range list.Items {
			in[keyOf(&list.Items[i])] = &list.Items[i]
		}
	}
	return in, nil
}

// each calls f for all items, several at a time, and returns the first error when all calls have ended.
func each[T any](items []T, f func(int, T) error) error {
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, item := range items {
		g.Go(func() error { return f(i, item) })
	}
	return g.Wait()
}

func (p *Project) has(o metav1.Object) bool {
	return o.GetLabels()[compose.ProjectLabel] == p.Namespace
}

// made tells the objects of a plan from those that controllers or `kubectl expose` have made of them, with the same labels.
func (p *Project) made(o *object) bool {
	exposed := func(f metav1.ManagedFieldsEntry) bool { return f.Manager == "kubectl-expose" }
	owned := slices.ContainsFunc(o.GetOwnerReferences(), func(r metav1.OwnerReference) bool { return r.Kind != kindPod }) // see tiePorts
	return p.has(o) && !owned && !slices.ContainsFunc(o.GetManagedFields(), exposed)
}

func (p *Project) dryRun() []string {
	if p.client.DryRun {
		return []string{metav1.DryRunAll}
	}
	return nil
}

// patch merges a value into an object at a path. A nil value removes what is there.
func (p *Project) patch(ctx context.Context, k key, value any, path ...string) error {
	for _, field := range slices.Backward(path) {
		value = map[string]any{field: value}
	}
	body, err := json.Marshal(value)
	if err == nil {
		options := metav1.PatchOptions{FieldManager: patcher, DryRun: p.dryRun()}
		_, err = p.resource(k.kind, p.Namespace).Patch(ctx, k.name, types.MergePatchType, body, options)
	}
	if err != nil {
		return fmt.Errorf("change %s: %w", k, err)
	}
	return nil
}

// delete deletes an object, unless it is gone or another has its name by now. It does not wait.
func (p *Project) delete(ctx context.Context, kind string, o metav1.Object, grace *int64) error {
	err := p.resource(kind, p.Namespace).Delete(ctx, o.GetName(), metav1.DeleteOptions{
		DryRun: p.dryRun(), GracePeriodSeconds: grace, Preconditions: metav1.NewUIDPreconditions(string(o.GetUID())),
		PropagationPolicy: new(metav1.DeletePropagationBackground),
	})
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return fmt.Errorf("delete %s: %w", key{kind, o.GetName()}, err)
	}
	return nil
}

func (p *Project) deleteAll(ctx context.Context, objects []*object) error {
	return each(objects, func(_ int, o *object) error { return p.delete(ctx, o.GetKind(), o, nil) })
}

func typed[T any](o *object) (*T, error) {
	t := new(T)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, t); err != nil {
		return nil, fmt.Errorf("read %s: %w", keyOf(o), err)
	}
	return t, nil
}

// untyped is an object as it is applied: without the status that its Go type brings.
func untyped(o runtime.Object) (*object, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		return nil, fmt.Errorf("encode a %T: %w", o, err)
	}
	delete(fields, "status")
	return &object{Object: fields}, nil
}
