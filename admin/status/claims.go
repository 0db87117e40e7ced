package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/nas"
)

// patient are the reasons of events that tell of a claim for which all is well so far.
var patient = []string{"WaitForFirstConsumer", "WaitForPodScheduled", "Provisioning", "ExternalProvisioning", "ProvisioningSucceeded"}

// Claims says of claims that get no volume what they wait for. events are those about a claim; they are
// asked for few. A claim that waits for its first pod is as it should be.
func Claims(claims []*corev1.PersistentVolumeClaim, now time.Time, events func(*corev1.PersistentVolumeClaim) []corev1.Event) (all []adminwire.Problem) {
	claims = slices.Clone(claims)
	slices.SortFunc(claims, func(a, b *corev1.PersistentVolumeClaim) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	asked := 0
	for _, claim := range claims {
		if claim.Status.Phase == corev1.ClaimBound || claim.DeletionTimestamp != nil || now.Sub(claim.CreationTimestamp.Time) < startTime {
			continue
		}
		if asked++; asked > maxWaiting {
			break
		}
		told := events(claim)
		// The binder goes on saying that it waits for a volume that was refused.
		if slices.ContainsFunc(told, func(e corev1.Event) bool { return e.Reason == "ProvisioningFailed" }) {
			told = slices.DeleteFunc(slices.Clone(told), func(e corev1.Event) bool { return e.Reason == "ExternalProvisioning" })
		}
		last, ok := lastEvent(told)
		if claim.Status.Phase != corev1.ClaimLost && (!ok || slices.Contains(patient, last.Reason)) {
			all = append(all, unprovisioned(claim)...)
			continue
		}
		what := "claim " + alias.Name(claim) + " has no volume"
		if claim.Status.Phase == corev1.ClaimLost {
			what = fmt.Sprintf("claim %s has lost its volume %s", alias.Name(claim), claim.Spec.VolumeName)
		}
		if ok {
			what += ": " + last.Reason + ": " + last.Message
		}
		do := "check its storageClassName against `rookery get storageclasses`, and its events: "
		if nas.Drives(claim.Annotations["volume.kubernetes.io/storage-provisioner"]) { // the message has the cure
			do = "correct that, and it is tried again; `rookery peers` names the leader. Its events: "
		} else if volume.AwaitsFormerData(claim) {
			do = "restore its data, or let it start empty. `rookery volumes kept` shows when the data expires. Its events: "
		}
		all = append(all, adminwire.Problem{
			ID: "claim/" + claim.Namespace + "/" + claim.Name, Patience: settleTime, What: what, Do: do + command("describe pvc", claim),
		})
	}
	return all
}

// unprovisioned says of a waiting claim that it has been left to another provisioner than the cluster's own.
func unprovisioned(claim *corev1.PersistentVolumeClaim) []adminwire.Problem {
	provisioner := claim.Annotations["volume.kubernetes.io/storage-provisioner"] // the binder sets it
	if provisioner == "" || provisioner == volume.Driver || nas.Drives(provisioner) {
		return nil
	}
	name := claim.Namespace + "/" + claim.Name
	do := "install that provisioner; or create the claim again with a class whose provisioner is " + volume.Driver
	if own := nas.Instead(provisioner); own != "" {
		do = "create the class again with the provisioner " + own + ", which takes the same parameters"
	}
	return []adminwire.Problem{{
		ID: "claim/" + name, Patience: settleTime,
		What: fmt.Sprintf("claim %s has no volume: the provisioner %s of its StorageClass has made none", alias.Name(claim), provisioner),
		Do:   do,
	}}
}

// unmodified says of a claim why its volume does not get the VolumeAttributesClass that it names.
func unmodified(claim *corev1.PersistentVolumeClaim) (all []adminwire.Problem) {
	for _, c := range claim.Status.Conditions {
		if name := claim.Namespace + "/" + claim.Name; c.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError {
			all = append(all, adminwire.Problem{
				ID: "claim/" + name + "/attributes", Patience: settleTime,
				What: alias.Called(claim) + " keeps its earlier attributes: " + c.Message,
				Do:   "correct the class, or the claim's volumeAttributesClassName: " + command("edit pvc", claim),
			})
		}
	}
	return all
}

// unsynchronous says of a claim that asks to be synchronous that its volume cannot be.
func (c comparison) unsynchronous(claim *corev1.PersistentVolumeClaim) []adminwire.Problem {
	if !volume.AsksForSynchrony(claim) {
		return nil
	}
	pv := find(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == claim.Spec.VolumeName })
	if pv == nil || volume.Kind(pv) == volume.KindReplicated {
		return nil
	}
	return []adminwire.Problem{{
		ID:   "claim/" + claim.Namespace + "/" + claim.Name + "/synchronous",
		What: alias.Called(claim) + " is not synchronous, although its annotation asks for that: its volume is not replicated",
		Do: fmt.Sprintf("copy its data into a claim of the class %s; or remove the annotation %s: %s",
			volume.SynchronousClass, volume.SynchronousAnnotation, command("edit pvc", claim)),
	}}
}

// unreplicated reports a claim whose volume is local although its StorageClass does not ask for that. Up to version
// 0.5.0, a class without a kind made such volumes.
func (c comparison) unreplicated(claim *corev1.PersistentVolumeClaim) []adminwire.Problem {
	pv := find(c.Volumes, func(pv *corev1.PersistentVolume) bool { return pv.Name == claim.Spec.VolumeName })
	if pv == nil || volume.Kind(pv) != volume.KindLocal {
		return nil
	}
	class := find(c.Classes, func(class *storagev1.StorageClass) bool { return class.Name == pv.Spec.StorageClassName })
	if class == nil || class.Provisioner != volume.Driver || volume.ClassKind(class) != volume.KindReplicated {
		return nil
	}
	return []adminwire.Problem{{
		ID: "claim/" + claim.Namespace + "/" + claim.Name + "/replicas",
		What: fmt.Sprintf("%s has a local volume without replicas, although new volumes of its StorageClass %s are replicated",
			alias.Called(claim), class.Name),
		Do: "stop its pods, run `rookery volumes export`, and import the archive into a new claim; " +
			"or, if local volumes are intended, create the class again with the parameter kind: local",
	}}
}
