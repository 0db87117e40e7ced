package volume

import (
	"maps"
	"strconv"
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// ContentPrefix begins the name of each snapshot that users keep, in the stores and, as elsewhere, in the API.
	ContentPrefix = "snapcontent-"
	// WantedAnnotation and SizeAnnotation of a VolumeSnapshotContent are how many copies the volume had at that time, and for
	// how many bytes there was room.
	WantedAnnotation = "rookery.io/volume-copies-wanted"
	SizeAnnotation   = "rookery.io/volume-size"
	// CapturedAnnotation of a VolumeSnapshot has the ID of a snapshot that the claim's primary has taken already, at one
	// moment with others. The VolumeSnapshot gets that one, and is deleted with its data whatever the default class says.
	CapturedAnnotation = "rookery.io/captured"
	// ScheduledLabel is on the VolumeSnapshots that a schedule has taken, and may delete.
	ScheduledLabel = "rookery.io/snapshots-of"
	// RestoringFinalizer keeps the data of a VolumeSnapshot that a volume is about to go back to.
	RestoringFinalizer = "rookery.io/restoring"
)

// OfContent is the PersistentVolume that a VolumeSnapshotContent would be; nil if it is not ours. A snapshot that a
// user keeps is a volume of its own in the stores, one that has no files. So it has a home and copies as others have, and
// nothing that is done to the volume from which it was taken concerns it. It is made when it has a [FromAnnotation], with its ID.
func OfContent(content *snapshotv1.VolumeSnapshotContent) *v1.PersistentVolume {
	name, source := content.Name, content.Spec.Source
	if source.SnapshotHandle != nil {
		name = *source.SnapshotHandle
	}
	if content.Spec.Driver != Driver || !strings.HasPrefix(name, ContentPrefix) {
		return nil // with another name its deletion could be that of a volume
	}
	pv := &v1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{
			Name: content.Name, ResourceVersion: content.ResourceVersion, Annotations: maps.Clone(content.Annotations),
			Finalizers: content.Finalizers, DeletionTimestamp: content.DeletionTimestamp,
		},
		Spec: v1.PersistentVolumeSpec{
			PersistentVolumeReclaimPolicy: v1.PersistentVolumeReclaimPolicy(content.Spec.DeletionPolicy), // the words are the same
			PersistentVolumeSource: v1.PersistentVolumeSource{CSI: &v1.CSIPersistentVolumeSource{
				Driver: Driver, VolumeHandle: name, VolumeAttributes: map[string]string{kindParameter: KindReplicated, copiesParameter: content.Annotations[WantedAnnotation]},
			}},
		},
	}
	if source.VolumeHandle != nil {
		metav1.SetMetaDataAnnotation(&pv.ObjectMeta, SourceAnnotation, *source.VolumeHandle)
	}
	if size, err := strconv.ParseInt(content.Annotations[SizeAnnotation], 10, 64); err == nil {
		pv.Spec.Capacity = v1.ResourceList{v1.ResourceStorage: *resource.NewQuantity(size, resource.BinarySI)}
	}
	return pv
}
