package apply

import "github.com/rundigitalplatform/rookery/delivery"

// HoldsData reports whether an item is of a kind that is pruned only where that is asked for.
func HoldsData(item delivery.Item) bool {
	switch item.Kind + "." + item.Group {
	case "PersistentVolumeClaim.", "PersistentVolume.", "Namespace.", "CustomResourceDefinition.apiextensions.k8s.io",
		"VolumeSnapshot.snapshot.storage.k8s.io", "VolumeSnapshotContent.snapshot.storage.k8s.io":
		return true
	}
	return false
}
