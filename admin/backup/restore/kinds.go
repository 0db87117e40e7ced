package restore

import (
	"bytes"
	"slices"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// Kinds as [kindOf] writes them.
const (
	kindNamespace = "Namespace"
	kindClaim     = "PersistentVolumeClaim"
	kindSecret    = "Secret"
	kindService   = "Service"
	kindAccount   = "ServiceAccount"
	kindPod       = "Pod"
	kindIngress   = "Ingress.networking.k8s.io"
	kindJob       = "Job.batch"
)

func kindOf(obj *unstructured.Unstructured) string {
	return obj.GroupVersionKind().GroupKind().String()
}

// rank orders the kinds: what pods and operators need comes before them, so that nothing starts with a Secret, a policy
// or a volume missing. Quotas come last, since one without a status refuses everything.
func rank(obj *unstructured.Unstructured) int {
	const rest = "*"
	order := []string{
		kindNamespace, kindAccount, kindSecret, "ConfigMap", "Role.rbac.authorization.k8s.io",
		"RoleBinding.rbac.authorization.k8s.io", "NetworkPolicy.networking.k8s.io", kindClaim, "LimitRange", kindService,
		rest, kindSource, "ResourceQuota",
	}
	if i := slices.Index(order, kindOf(obj)); i >= 0 {
		return i
	}
	return slices.Index(order, rest)
}

// derived tells whether the cluster makes an object by itself, or has no use for an old one. all are those of the backup.
func derived(obj *unstructured.Unstructured, all []*unstructured.Unstructured) bool {
	owner := metav1.GetControllerOf(obj)
	switch kindOf(obj) {
	case "Event", "Event.events.k8s.io", "Lease.coordination.k8s.io":
		return true
	case "ConfigMap":
		return obj.GetName() == "kube-root-ca.crt"
	case "Endpoints":
		return slices.ContainsFunc(all, func(service *unstructured.Unstructured) bool {
			return kindOf(service) == kindService && service.GetName() == obj.GetName() &&
				field(service, "spec", "selector") != nil
		})
	case kindClaim: // that of an ephemeral volume, or of a restore
		return owner != nil && owner.Kind == kindPod || claims.Staging(obj.GetName())
	case "ResourceClaim.resource.k8s.io": // that of a template
		return owner != nil && owner.Kind == kindPod
	case kindPod:
		return owner != nil || obj.GetDeletionTimestamp() != nil
	case kindJob, "ReplicaSet.apps", "ControllerRevision.apps", "EndpointSlice.discovery.k8s.io":
		return owner != nil
	}
	return false
}

// whyNot says why to create an object again would do harm; "": it would not.
func whyNot(obj *unstructured.Unstructured) string {
	const finished = "it had finished, and would run again"
	switch kindOf(obj) {
	case "VolumeSnapshot.snapshot.storage.k8s.io", "Checkpoint.rookery.io":
		return "the files of snapshots are not in backups"
	case kindPod:
		if phase := field(obj, "status", "phase"); phase == string(v1.PodSucceeded) || phase == string(v1.PodFailed) {
			return finished
		}
	case kindJob:
		if recordsARun(obj) {
			return ""
		}
		conditions, _ := field(obj, "status", "conditions").([]any)
		for _, c := range conditions {
			if c, _ := c.(map[string]any); c["status"] == "True" && (c["type"] == "Complete" || c["type"] == "Failed") {
				return finished
			}
		}
	}
	return ""
}

// fresh is a copy of an object without what the cluster had given it.
func fresh(old *unstructured.Unstructured) *unstructured.Unstructured {
	obj := old.DeepCopy()
	remove(obj, nil, "status")
	// Without owners, the garbage collector leaves it alone until they are there: see [Cluster.adopt].
	remove(obj, []string{"metadata"}, "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp",
		"deletionGracePeriodSeconds", "finalizers", "ownerReferences")
	spec, annotations := []string{"spec"}, []string{"metadata", "annotations"}
	switch kindOf(obj) {
	case kindNamespace:
		remove(obj, nil, "spec")
	case kindSource:
		hold(obj)
	case kindClaim:
		remove(obj, spec, "volumeName")
		remove(obj, annotations, "pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller",
			"volume.kubernetes.io/selected-node", "volume.kubernetes.io/storage-provisioner",
			"volume.beta.kubernetes.io/storage-provisioner")
	case kindSecret:
		if field(obj, "type") == string(v1.SecretTypeServiceAccountToken) { // the token names the old account's UID
			remove(obj, nil, "data")
			remove(obj, annotations, v1.ServiceAccountUIDKey)
		}
	case kindPod:
		remove(obj, spec, "ephemeralContainers", "priority", "preemptionPolicy", "overhead")
		if !slices.ContainsFunc(old.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
			return e.FieldsV1 != nil && bytes.Contains(e.FieldsV1.GetRawBytes(), []byte(`"f:nodeName"`))
		}) {
			remove(obj, spec, "nodeName") // the scheduler chose it
		}
	case kindJob:
		if field(obj, "spec", "manualSelector") != true {
			remove(obj, spec, "selector")
			for _, labels := range [][]string{{"metadata", "labels"}, {"spec", "template", "metadata", "labels"}} {
				remove(obj, labels, "controller-uid", "batch.kubernetes.io/controller-uid")
			}
		}
	}
	return obj
}

// reallocations take from a Service, one after the other, what another one may have got meanwhile.
func reallocations() []func(*unstructured.Unstructured) {
	addresses := func(service *unstructured.Unstructured) {
		if field(service, "spec", "clusterIP") != v1.ClusterIPNone {
			remove(service, []string{"spec"}, "clusterIP", "clusterIPs")
		}
	}
	nodePorts := func(service *unstructured.Unstructured) {
		remove(service, []string{"spec"}, "healthCheckNodePort")
		ports, _ := field(service, "spec", "ports").([]any)
		for _, port := range ports {
			if port, ok := port.(map[string]any); ok {
				delete(port, "nodePort")
			}
		}
	}
	both := func(service *unstructured.Unstructured) { addresses(service); nodePorts(service) }
	return []func(*unstructured.Unstructured){addresses, nodePorts, both}
}

// field is the value at a path, not a copy; nil: there is none.
func field(obj *unstructured.Unstructured, path ...string) (value any) {
	value = obj.Object
	for _, key := range path {
		parent, _ := value.(map[string]any)
		value = parent[key]
	}
	return value
}

func remove(obj *unstructured.Unstructured, path []string, keys ...string) {
	parent, _ := field(obj, path...).(map[string]any)
	for _, key := range keys {
		delete(parent, key)
	}
}

func annotate(obj *unstructured.Unstructured, key, value string) {
	all := obj.GetAnnotations()
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	obj.SetAnnotations(all)
}
