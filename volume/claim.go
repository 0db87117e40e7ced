package volume

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/duration"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// MaxLagAnnotation of a claim is the most that a failover may lose, as a time.
	MaxLagAnnotation = "rookery.io/max-lag"
	// KeepDeletedAnnotation of a claim is for how long its data is kept after it was deleted.
	KeepDeletedAnnotation = "rookery.io/keep-deleted"
	// KeptAnnotation of a claim names the retained data that a restore has created the claim for.
	KeptAnnotation = "rookery.io/kept"
	// FormerDataAnnotation is on an unbound claim that a Source has recreated while its data was retained, and has that
	// data's ID. The claim keeps waiting when the data has expired, or after a restore of the site.
	FormerDataAnnotation = "rookery.io/former-data"
)

// ClaimOf is the claim that a PersistentVolume names; nil: there is none.
func ClaimOf(pv *v1.PersistentVolume, claims corelisters.PersistentVolumeClaimLister) *v1.PersistentVolumeClaim {
	if ref := pv.Spec.ClaimRef; ref != nil && claims != nil {
		if claim, err := claims.PersistentVolumeClaims(ref.Namespace).Get(ref.Name); err == nil {
			return claim
		}
	}
	return nil
}

// readClaim notes in a record what a claim asks for. What cannot be read is left at its default: see [CheckClaim].
func readClaim(r *lifecycle.Record, claim *v1.PersistentVolumeClaim) {
	r.Wait, r.Manifest = claim.Annotations[FailoverAnnotation] == FailoverWait, manifest(claim)
	if ephemeralClaim(claim) {
		r.KeepDeleted = 0
	}
	if d, err := atLeast(claim.Annotations[MaxLagAnnotation], lifecycle.MinMaxLag); err == nil {
		r.MaxLag = d
	}
	if d, err := atLeast(claim.Annotations[KeepDeletedAnnotation], 0); err == nil {
		r.KeepDeleted = d
	}
}

// ephemeralClaim tells whether a claim is of a generic ephemeral volume, and so named POD-VOLUME. A StatefulSet that is
// scaled down gives its claims to their pods too, if they are to be deleted. These are named TEMPLATE-POD.
func ephemeralClaim(claim *v1.PersistentVolumeClaim) bool {
	owner := metav1.GetControllerOfNoCopy(claim)
	return owner != nil && owner.Kind == "Pod" && !strings.HasSuffix(claim.Name, "-"+owner.Name)
}

// CheckClaim says which of a claim's annotations are not understood, and so have no effect.
func CheckClaim(claim *v1.PersistentVolumeClaim) error {
	var all []error
	keys := []string{
		MaxLagAnnotation, KeepDeletedAnnotation, FailoverAnnotation, SizeLimitAnnotation, ImportAnnotation, PreferredPoolAnnotation,
		SynchronousAnnotation,
	}
	for _, key := range keys {
		if value, given := claim.Annotations[key]; given {
			if err := CheckAnnotation(key, value); err != nil {
				all = append(all, fmt.Errorf("the annotation %s is %.40q: %w", key, value, err))
			}
		}
	}
	return errors.Join(all...)
}

// CheckAnnotation says what to write instead of a value that is not understood; nil: it is, or the key is none of a claim's.
func CheckAnnotation(key, value string) (err error) {
	switch {
	case key == MaxLagAnnotation:
		_, err = atLeast(value, lifecycle.MinMaxLag)
	case key == KeepDeletedAnnotation:
		_, err = atLeast(value, 0)
	case key == FailoverAnnotation && value != "" && value != FailoverWait:
		err = fmt.Errorf("write %s, or leave it out", FailoverWait)
	case key == SynchronousAnnotation:
		_, err = ParseSynchrony(value)
	case key == SizeLimitAnnotation && value != NoSizeLimit:
		err = fmt.Errorf("write %s, or leave it out: the limit is the claim's request", NoSizeLimit)
	case key == ImportAnnotation && value != ImportFirst:
		err = fmt.Errorf("write %s, or leave it out", ImportFirst)
	case (key == PoolAnnotation || key == PreferredPoolAnnotation) && value != "":
		err = ValidPool(value)
	}
	return err
}

// atLeast reads a duration such as 90s or 7d. An empty one is an error.
func atLeast(text string, least time.Duration) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d < least {
		return 0, fmt.Errorf("write a duration such as 90s, 12h or 7d, %s at least", least)
	}
	return d, nil
}

// manifest is what it takes to create a claim again, as JSON.
func manifest(claim *v1.PersistentVolumeClaim) string {
	notes := maps.Clone(claim.Annotations)
	maps.DeleteFunc(notes, func(key, _ string) bool { return strings.Contains(key, "kubernetes.io/") }) // of its binding
	data, err := json.Marshal(v1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Labels: claim.Labels, Annotations: notes},
		Spec: v1.PersistentVolumeClaimSpec{
			AccessModes: claim.Spec.AccessModes, StorageClassName: claim.Spec.StorageClassName,
			VolumeAttributesClassName: claim.Spec.VolumeAttributesClassName,
		},
	})
	if err != nil {
		return "" // it has only strings
	}
	return string(data)
}

// UsedBy are our volumes that a pod uses, as far as its claims have some.
func UsedBy(pod *v1.Pod, claims corelisters.PersistentVolumeClaimLister, volumes corelisters.PersistentVolumeLister) (all []*v1.PersistentVolume) {
	for i := range pod.Spec.Volumes {
		namespace, name := claimref.Of(pod, &pod.Spec.Volumes[i])
		claim, err := claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			continue
		}
		if pv, err := volumes.Get(claim.Spec.VolumeName); err == nil && Name(pv) != "" && !claimref.Taken(pv, claim) {
			all = append(all, pv)
		}
	}
	return all
}

// PodsOf are the pods with volumes of ours that are neither over nor being deleted, as package lifecycle sees them.
func PodsOf(pods []*v1.Pod, claims corelisters.PersistentVolumeClaimLister, volumes corelisters.PersistentVolumeLister) (all []lifecycle.Pod) {
	for _, pod := range pods {
		if pod.DeletionTimestamp != nil || pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed {
			continue
		}
		user := lifecycle.Pod{Name: pod.Name, Peer: pod.Spec.NodeName}
		for _, pv := range UsedBy(pod, claims, volumes) {
			user.Volumes = append(user.Volumes, Name(pv))
		}
		if len(user.Volumes) > 0 {
			all = append(all, user)
		}
	}
	return all
}

// Tell makes an event of a volume and of its claim.
func Tell(events record.EventRecorder, pv *v1.PersistentVolume, e lifecycle.Event) {
	kind := v1.EventTypeNormal
	if e.Warning {
		kind = v1.EventTypeWarning
	}
	if copied, err := ParseSnapshot(e.Snapshot); err == nil && !e.Lossless {
		e.Message += ". The last change in the copy is from " + copied.Taken.Format(time.RFC3339)
	}
	events.Event(pv, kind, e.Reason, e.Message)
	if ref := pv.Spec.ClaimRef; ref != nil {
		events.Event(ref, kind, e.Reason, e.Message)
	}
}

// Pinned tells whether a pod has replicated volumes, and all are [lifecycle.State.Pinned] to its peer: then it needs no lease.
func Pinned(pod *v1.Pod, claims corelisters.PersistentVolumeClaimLister, volumes corelisters.PersistentVolumeLister) (pinned bool) {
	for _, pv := range UsedBy(pod, claims, volumes) {
		if Kind(pv) != KindReplicated {
			continue
		}
		if pinned = Home(pv) == pod.Spec.NodeName && RecordOf(pv, nil).Pinned; !pinned {
			return false
		}
	}
	return pinned
}

// AwaitsFormerData reports whether a claim has no volume because of [FormerDataAnnotation].
func AwaitsFormerData(claim *v1.PersistentVolumeClaim) bool {
	return claim.Spec.VolumeName == "" && claim.Annotations[FormerDataAnnotation] != ""
}
