package health

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// The conditions of a Deployment, StatefulSet or DaemonSet whose update is held. Other workloads have neither.
const (
	// UpdateHeld says why the new version cannot start.
	UpdateHeld = "UpdateHeld"
	// PreviousRevision has, as its reason, the revision whose pods run meanwhile.
	PreviousRevision = "PreviousRevision"
)

// UpdateCheckAnnotation of a workload is "off" to have its updates never held.
const UpdateCheckAnnotation = "rookery.io/update-check"

// The reasons of [UpdateHeld], beside [Unschedulable].
const (
	PullingImage  Reason = "PullingImage" // nothing is wrong yet
	MissingImage  Reason = "MissingImage"
	MissingObject Reason = "MissingObject" // a Secret, a ConfigMap, a key of one, a claim or its StorageClass
	PodRefused    Reason = "PodRefused"    // by admission
)

// Hold is why a workload keeps the pods of its previous version. The zero value means that its update is not held.
type Hold struct {
	Reason Reason
	Why    string
	// Previous is a pod-template-hash of a Deployment, and a controller-revision-hash of the other kinds.
	Previous string
}

// Held is the hold of the workload's present template.
func (w Workload) Held() Hold {
	if !w.Observed {
		return Hold{}
	}
	return HoldOf(w.Object)
}

// HoldOf reads the conditions of a pointer to a Deployment, StatefulSet or DaemonSet. They may be of an earlier template,
// unless the workload is [Workload.Observed].
func HoldOf(obj any) (h Hold) {
	read := func(kind string, status corev1.ConditionStatus, reason, message string) {
		switch {
		case status != corev1.ConditionTrue:
		case kind == UpdateHeld:
			h.Reason, h.Why = Reason(reason), message
		case kind == PreviousRevision:
			h.Previous = reason
		}
	}
	switch o := obj.(type) {
	case *appsv1.Deployment:
		for _, c := range o.Status.Conditions {
			read(string(c.Type), c.Status, c.Reason, c.Message)
		}
	case *appsv1.StatefulSet:
		for _, c := range o.Status.Conditions {
			read(string(c.Type), c.Status, c.Reason, c.Message)
		}
	case *appsv1.DaemonSet:
		for _, c := range o.Status.Conditions {
			read(string(c.Type), c.Status, c.Reason, c.Message)
		}
	}
	return h
}
