package status

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
)

// conditions are the problems of objects whose kinds have no rules here.
func (c comparison) conditions() (all []adminwire.Problem) {
	for _, obj := range c.Others {
		if obj.GetDeletionTimestamp() != nil {
			continue
		}
		status, _ := obj.Object["status"].(map[string]any)
		why, patience := failing(status), settleTime
		switch ready, _ := status["readyToUse"].(bool); {
		case obj.GetKind() == "VolumeSnapshot" && !ready:
			if why, _, _ = unstructured.NestedString(status, "error", "message"); why == "" {
				why, patience = reasoned("it is not ready to use", c.warning(obj)), rebootTime
			}
		case why == "" && len(listed(status, "parents")) == 0 && slices.Contains([]string{"HTTPRoute", "GRPCRoute", "TLSRoute"}, obj.GetKind()):
			why = "no Gateway has accepted it: check its parentRefs"
		}
		if why != "" {
			all = append(all, c.about(obj.GetKind(), obj, adminwire.Problem{What: "does not work: " + why, Early: adminwire.Hidden, Patience: patience}))
		}
	}
	return all
}

// failing is what the first condition of a status says that has to be True and is not; those of its parts count too.
func failing(status map[string]any) string {
	for _, cond := range listed(status, "conditions") {
		kind, _ := cond["type"].(string)
		if cond["status"] != "True" && slices.Contains([]string{"Accepted", "Programmed", "ResolvedRefs", "Available"}, kind) {
			reason, _ := cond["reason"].(string)
			message, _ := cond["message"].(string)
			return reasoned("it is not "+kind, reason, message)
		}
	}
	for _, part := range slices.Concat(listed(status, "parents"), listed(status, "listeners"), listed(status, "ancestors")) {
		if why := failing(part); why != "" {
			return why
		}
	}
	return ""
}

// listed are the objects in a list under a key.
func listed(in map[string]any, key string) (all []map[string]any) {
	items, _ := in[key].([]any)
	for _, item := range items {
		if m, is := item.(map[string]any); is {
			all = append(all, m)
		}
	}
	return all
}

// storage compares claims with their volumes. Package survey says how the data is.
func (c comparison) storage() (all []adminwire.Problem) {
	for _, claim := range c.Claims {
		problems := Claims([]*corev1.PersistentVolumeClaim{claim}, c.Now, func(claim *corev1.PersistentVolumeClaim) []corev1.Event { return c.events(claim) })
		want, has := claim.Spec.Resources.Requests.Storage(), claim.Status.Capacity.Storage()
		if claim.Status.Phase == corev1.ClaimBound && want.Cmp(*has) > 0 {
			name := claim.Namespace + "/" + claim.Name
			problems = append(problems, adminwire.Problem{
				ID: "claim/" + name + "/size", Early: adminwire.Hidden, Patience: busyTime,
				What: reasoned(fmt.Sprintf("%s asks for %s and has %s", alias.Called(claim), want, has), c.warning(claim)),
				Do:   "its events say why it is not expanded: " + command("describe pvc", claim),
			})
		}
		problems = slices.Concat(problems, unmodified(claim), c.unsynchronous(claim), c.unreplicated(claim))
		for _, p := range problems {
			if accepted(claim) || c.accepting[claim.Namespace] {
				p.Severity = adminwire.Remark
			}
			all = append(all, p)
		}
	}
	for _, pv := range c.Volumes {
		if pv.Status.Phase == corev1.VolumeFailed {
			all = append(all, c.about("PersistentVolume", pv, adminwire.Problem{What: reasoned("has failed", pv.Status.Message)}))
		}
	}
	return all
}
