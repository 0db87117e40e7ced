package volume

import (
	"cmp"

	v1 "k8s.io/api/core/v1"
)

// The attributes of a volume are the parameters of its StorageClass. Its source cannot change, so those that are changed
// later, as by a VolumeAttributesClass, are annotations, which take precedence.
const (
	// PoolAnnotation of a PersistentVolume names the pool in which each peer is to have its files.
	PoolAnnotation = "rookery.io/volume-pool"
	// DefaultPool is the pool in the data directory, which every peer has.
	DefaultPool = "default"

	poolParameter = "pool"
)

// Pool is the name of the pool in which a PersistentVolume of ours is to be.
func Pool(pv *v1.PersistentVolume) string {
	return cmp.Or(pv.Annotations[PoolAnnotation], pv.Spec.CSI.VolumeAttributes[poolParameter], DefaultPool)
}
