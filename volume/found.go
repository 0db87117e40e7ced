package volume

import (
	"cmp"
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Found is data on a peer that is to be a volume again.
type Found struct {
	Name, Peer    string
	Snapshot      string // its newest; "": it has files
	Manifest      string // of the claim that it had; "": that is not known
	Size          int64
	Local, Retain bool
	// Clone names a new volume that begins with the snapshot, which stays. "": the data itself becomes the volume.
	Clone string
	Pool  string // that has the data; "": that is not known
}

func (f Found) kind() string {
	if f.Local {
		return KindLocal
	}
	return KindReplicated
}

// Claim is the one that gets the data.
func (f Found) Claim(namespace, name string) (*v1.PersistentVolumeClaim, error) {
	claim := &v1.PersistentVolumeClaim{}
	if f.Manifest != "" {
		if err := json.Unmarshal([]byte(f.Manifest), claim); err != nil {
			return nil, fmt.Errorf("read what the claim was: %w", err)
		}
	}
	claim.Namespace, claim.Name, claim.Spec.VolumeName = namespace, name, cmp.Or(f.Clone, f.Name)
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: *resource.NewQuantity(f.Size, resource.BinarySI)}
	if claim.Spec.StorageClassName == nil {
		claim.Spec.StorageClassName = new(f.kind())
	}
	if len(claim.Spec.AccessModes) == 0 {
		claim.Spec.AccessModes = []v1.PersistentVolumeAccessMode{v1.ReadWriteOnce}
	}
	return claim, nil
}

// Volume is the PersistentVolume of the data, for its claim. class is the claim's; nil: that is gone.
func (f Found) Volume(claim *v1.PersistentVolumeClaim, class *storagev1.StorageClass) *v1.PersistentVolume {
	reclaim := v1.PersistentVolumeReclaimDelete
	if f.Retain {
		reclaim = v1.PersistentVolumeReclaimRetain
	}
	pv := newVolume(claim.Spec.VolumeName, claim, *claim.Spec.StorageClassName, reclaim)
	pv.Annotations[MadeAnnotation] = "true"
	if f.Size > pv.Spec.Capacity.Storage().Value() { // the deleted claim had grown
		pv.Spec.Capacity[v1.ResourceStorage] = *resource.NewQuantity(f.Size, resource.BinarySI)
	}
	pool := cmp.Or(f.Pool, PoolFor(claim, class, nil))
	if f.Local {
		pv.Spec.NodeAffinity = only(f.Peer)
		SetPool(pv, pool)
		return pv
	}
	pv.Spec.CSI.VolumeAttributes = replicatedAttributes(class)
	SetPool(pv, pool)
	metav1.SetMetaDataAnnotation(&pv.ObjectMeta, HomeAnnotation, f.Peer)
	if pv.Name == f.Name {
		annotate(&pv.ObjectMeta, FromAnnotation, f.Snapshot)
		// Until the primary has looked, all copies count as in sync. Theirs may be much older than the data that was found.
		r := RecordOf(pv, nil)
		r.Pinned = true
		_ = WriteRecord(pv, r) // a state has nothing that cannot be encoded
	} else {
		delete(pv.Annotations, MadeAnnotation)
		annotate(&pv.ObjectMeta, SourceAnnotation, f.Name+"/"+f.Snapshot)
	}
	return pv
}
