package volume

import (
	"cmp"
	"maps"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"
)

// ClassKind returns the kind of the new volumes of a StorageClass of [Driver]. The default is [KindReplicated].
func ClassKind(class *storagev1.StorageClass) string {
	return cmp.Or(class.Parameters[kindParameter], KindReplicated)
}

// Allows reports whether a StorageClass can have volumes of a kind. A class that names no kind has both: up to version
// 0.5.0, its volumes were local.
func Allows(class *storagev1.StorageClass, kind string) bool {
	return cmp.Or(class.Parameters[kindParameter], kind) == kind
}

// replicatedAttributes returns the attributes of a replicated volume of a class, which may be nil. They always name the
// kind, because a PersistentVolume without it is local.
func replicatedAttributes(class *storagev1.StorageClass) map[string]string {
	attributes := map[string]string{}
	if class != nil && ClassKind(class) == KindReplicated {
		maps.Copy(attributes, class.Parameters)
	}
	attributes[kindParameter] = KindReplicated
	return attributes
}

// ClassOf returns the StorageClass that provisions a volume like pv. The volume's own class may have changed since.
func ClassOf(pv *v1.PersistentVolume) *storagev1.StorageClass {
	class := &storagev1.StorageClass{ReclaimPolicy: &pv.Spec.PersistentVolumeReclaimPolicy, Parameters: map[string]string{}}
	maps.Copy(class.Parameters, pv.Spec.CSI.VolumeAttributes)
	class.Name, class.Parameters[kindParameter] = pv.Spec.StorageClassName, Kind(pv)
	return class
}

// BuiltInKind is the kind of a claim's volume if the claim names one of [Classes]; otherwise "". A site may have had
// another provisioner's class with such a name before Rookery had it.
func BuiltInKind(claim *v1.PersistentVolumeClaim) string {
	switch class, by := ptr.Deref(claim.Spec.StorageClassName, ""), claim.Annotations["volume.kubernetes.io/storage-provisioner"]; {
	case class == KindReplicated || class == KindLocal:
		return class
	case class == SynchronousClass && (by == "" || by == Driver):
		return KindReplicated
	}
	return ""
}

// AsksForSynchrony tells whether a claim's own [SynchronousAnnotation] says true or strict.
func AsksForSynchrony(claim *v1.PersistentVolumeClaim) bool {
	asked, _ := ParseSynchrony(claim.Annotations[SynchronousAnnotation]) // what is not understood asks for nothing
	return asked != ""
}
