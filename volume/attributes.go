package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// The attributes of a volume are the parameters of its StorageClass. Its source cannot change, so those that are changed
// later, as by a VolumeAttributesClass, are annotations, which take precedence.
const (
	// PoolAnnotation of a PersistentVolume names the pool in which each peer is to have its files. That of a
	// claim chooses the pool of its new volume.
	PoolAnnotation = "rookery.io/volume-pool"
	// DefaultPool is the pool in the data directory, which every peer has.
	DefaultPool = "default"

	poolParameter = "pool"
	// attributesAnnotation has the parameters of the VolumeAttributesClass that was applied last, as in copies=2,every=5m.
	attributesAnnotation = "rookery.io/volume-attributes"
)

// Pool is the name of the pool in which a PersistentVolume of ours is to be.
func Pool(pv *v1.PersistentVolume) string {
	return cmp.Or(pv.Annotations[PoolAnnotation], pv.Spec.CSI.VolumeAttributes[poolParameter], DefaultPool)
}

// attribute is a parameter of the volume's VolumeAttributesClass, or else of its StorageClass.
func attribute(pv *v1.PersistentVolume, key string) string {
	for pair := range strings.SplitSeq(pv.Annotations[attributesAnnotation], ",") {
		if name, value, _ := strings.Cut(pair, "="); name == key {
			return value
		}
	}
	return pv.Spec.CSI.VolumeAttributes[key]
}

// CheckAttributes says why a VolumeAttributesClass fits no volume of Rookery's.
func CheckAttributes(class *storagev1.VolumeAttributesClass) error {
	return checkAttributes(class, KindReplicated)
}

func checkAttributes(class *storagev1.VolumeAttributesClass, kind string) error {
	what := "VolumeAttributesClass " + class.Name
	if class.DriverName != Driver {
		return fmt.Errorf("%s has the driverName %q, and Rookery's is %s", what, class.DriverName, Driver)
	}
	for _, key := range slices.Sorted(maps.Keys(class.Parameters)) {
		if err := checkParameter(what, kind, key, class.Parameters[key]); err != nil {
			return err
		}
	}
	return nil
}

// SetAttributes gives a PersistentVolume the parameters of a class in place of those of its last one, or says why it
// cannot have them. A volume stays in its pool unless the class is new to it and names another.
func SetAttributes(pv *v1.PersistentVolume, class *storagev1.VolumeAttributesClass) error {
	if Kind(pv) == "" {
		return fmt.Errorf("VolumeAttributesClass %s cannot change a volume that is not on the peers' disks", class.Name)
	}
	if err := checkAttributes(class, Kind(pv)); err != nil {
		return err
	}
	text := labels.Set(class.Parameters).String()
	if pool := class.Parameters[poolParameter]; pool != "" && pv.Annotations[attributesAnnotation] != text {
		annotate(&pv.ObjectMeta, PoolAnnotation, pool)
	}
	annotate(&pv.ObjectMeta, attributesAnnotation, text)
	pv.Spec.VolumeAttributesClassName = &class.Name
	return nil
}
