package volume

import (
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/duration"
)

const (
	// Driver is the provisioner that StorageClasses name, and the driver of PersistentVolumes that are ours.
	Driver = "volumes.rookery.io"
	// MadeAnnotation is on a PersistentVolume whose files have been made. If they are not there
	// later, they are lost, and an empty volume must not take their place.
	MadeAnnotation = "rookery.io/volume-made"

	// FilesFinalizer keeps a PersistentVolume until its peer has done with the files what the reclaim policy says.
	FilesFinalizer = "rookery.io/volume-files"

	// HomeAnnotation is on a replicated PersistentVolume, with the peer that has its files, and
	// CopiesAnnotation with those that have copies, apart by commas.
	HomeAnnotation   = "rookery.io/volume-home"
	CopiesAnnotation = "rookery.io/volume-copies"
	// TargetAnnotation asks for a replicated volume to move to a peer, as soon as no pod uses it. The move ends it.
	TargetAnnotation = "rookery.io/volume-target"
	// FromAnnotation has the snapshot with which the home began. What the one before wrote after it is lost to the volume.
	FromAnnotation = "rookery.io/volume-from"

	// SourceAnnotation is on a PersistentVolume that begins with the files of another one, see [Source].
	SourceAnnotation = "rookery.io/volume-source"

	// AwaitsAnnotation is on a PersistentVolume whose files are still to come from a backup: see [Await].
	AwaitsAnnotation = "rookery.io/volume-awaits"

	provisionedBy = "pv.kubernetes.io/provisioned-by"
)

// Kind is [KindLocal] or [KindReplicated]; "" if the PersistentVolume is not ours.
func Kind(pv *v1.PersistentVolume) string {
	switch {
	case Name(pv) == "":
		return ""
	case pv.Spec.CSI.VolumeAttributes[kindParameter] == KindReplicated:
		return KindReplicated
	}
	return KindLocal
}

// Copies are the peers that have copies of a replicated volume, or are to get one.
func Copies(pv *v1.PersistentVolume) []string {
	return strings.FieldsFunc(pv.Annotations[CopiesAnnotation], func(c rune) bool { return c == ',' })
}

// Wanted is how many copies a replicated volume is to have.
func Wanted(pv *v1.PersistentVolume) int {
	if n, err := strconv.Atoi(attribute(pv, copiesParameter)); err == nil {
		return n
	}
	return defaultCopies
}

// Every is how often a replicated volume is to be copied; 0: its class does not say.
func Every(pv *v1.PersistentVolume) time.Duration {
	often, err := duration.Parse(attribute(pv, everyParameter))
	if err != nil {
		return 0
	}
	return often
}

// Move gives a replicated volume another home, which begins with a snapshot and is no copy any more. The home before
// becomes a copy, if it lives.
func Move(pv *v1.PersistentVolume, to, snapshot string, lives bool) {
	var copies []string
	for _, peer := range Copies(pv) {
		if peer != to {
			copies = append(copies, peer)
		}
	}
	if from := Home(pv); lives && !slices.Contains(copies, from) {
		copies = append(copies, from)
	}
	delete(pv.Annotations, TargetAnnotation)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, HomeAnnotation, to)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, FromAnnotation, snapshot)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, CopiesAnnotation, strings.Join(copies, ","))
}

// Name is that of the PersistentVolume's files in a [Store]; "" if it is not ours.
func Name(pv *v1.PersistentVolume) string {
	if pv.Spec.CSI == nil || pv.Spec.CSI.Driver != Driver {
		return ""
	}
	return pv.Spec.CSI.VolumeHandle
}

// Home is the peer that has the files; "" if the PersistentVolume is not ours.
func Home(pv *v1.PersistentVolume) string {
	if Kind(pv) == KindReplicated || Name(pv) != "" && (pv.Annotations[AwaitsAnnotation] != "" || pv.Spec.NodeAffinity == nil) {
		return pv.Annotations[HomeAnnotation]
	}
	if Name(pv) == "" || pv.Spec.NodeAffinity == nil || pv.Spec.NodeAffinity.Required == nil {
		return ""
	}
	for _, term := range pv.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, e := range term.MatchExpressions {
			if e.Key == v1.LabelHostname && e.Operator == v1.NodeSelectorOpIn && len(e.Values) == 1 {
				return e.Values[0]
			}
		}
	}
	return ""
}

// Source is the name of the volume with whose files one begins, and the ID of the snapshot; "": with its files as they
// are when this one is made. Both are empty if it begins with none.
func Source(pv *v1.PersistentVolume) (name, snapshot string) {
	name, snapshot, _ = strings.Cut(pv.Annotations[SourceAnnotation], "/")
	return name, snapshot
}

// Ends tells whether a PersistentVolume is being deleted, and nobody but its peers has anything to do with it any more.
func Ends(pv *v1.PersistentVolume) bool {
	return pv.DeletionTimestamp != nil && !slices.ContainsFunc(pv.Finalizers, func(f string) bool { return f != FilesFinalizer })
}

// Doomed tells whether a PersistentVolume is going because its claim is gone.
func Doomed(pv *v1.PersistentVolume) bool {
	deletes := pv.DeletionTimestamp != nil || pv.Spec.PersistentVolumeReclaimPolicy == v1.PersistentVolumeReclaimDelete
	return deletes && pv.Status.Phase == v1.VolumeReleased
}

// Size is how many bytes the PersistentVolume has room for; 0: it is [Unlimited].
func Size(pv *v1.PersistentVolume) int64 {
	if Unlimited(pv) {
		return 0
	}
	size := pv.Spec.Capacity[v1.ResourceStorage]
	return size.Value()
}
