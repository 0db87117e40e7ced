package admission

import (
	"slices"
	"strings"

	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/kubernetes/pkg/apis/core"
)

// exempt tells whether a write by a component of the daemon is one that failover needs. Users' webhooks and policies
// do not see these: a webhook may have died with the peer. What brings a user's content into the cluster is never
// among them, such as a new pod or an object from a backup.
//
// Names tell the components apart, and prove nothing: [Config.InProcess] does that.
func exempt(a admission.Attributes) bool {
	name, isComponent := strings.CutPrefix(a.GetUserInfo().GetName(), "system:")
	if !isComponent {
		return false
	}
	name = strings.TrimPrefix(name, "serviceaccount:kube-system:")
	by := func(names ...string) bool { return slices.Contains(names, name) }
	agent := slices.Contains(a.GetUserInfo().GetGroups(), user.NodesGroup)
	resource, update := a.GetResource().GroupResource().String(), a.GetOperation() == admission.Update

	switch sub := a.GetSubresource(); {
	case by("apiserver"): // a new leader's controllers start after its bootstrap
		return true
	case sub != "": // not eviction: a drain is planned, and operators rely on refusing it
		return sub == "status" || sub == "binding" || sub == "token" && agent
	case agent: // its Node, and what its pods need to start and to be gone
		return true
	}
	switch resource {
	case "nodes", "events", "events.events.k8s.io": // events say why a pod was refused
		return true
	case "pods":
		if a.GetOperation() == admission.Delete {
			return ended(a) || by("node-controller", "pod-garbage-collector", "kube-scheduler", "rookery-volumes")
		}
		return update && by("rookery-controller", "job-controller") // scheduling gates, finalizers
	case "persistentvolumes", "volumesnapshotcontents.snapshot.storage.k8s.io", "checkpoints.rookery.io":
		return update
	case "resourceclaims.resource.k8s.io":
		return update && by("kube-scheduler", "resource-claim-controller")
	case "endpoints", "endpointslices.discovery.k8s.io":
		return by("endpoint-controller", "endpointslice-controller", "rookery-controller", "rookery-ingress")
	case "ingressclasses.networking.k8s.io": // a new leader does not get past a missing one
		return by("rookery-ingress")
	}
	return false
}

// ended tells whether the pod of a deletion has ended. A StatefulSet deletes such a pod to replace it.
func ended(a admission.Attributes) bool {
	pod, known := a.GetOldObject().(*core.Pod)
	return known && (pod.Status.Phase == core.PodFailed || pod.Status.Phase == core.PodSucceeded)
}
