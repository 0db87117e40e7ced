package keeper

import (
	"slices"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

// step is what a PersistentVolume needs next from the peer that has its files.
type step uint8

const (
	nothing step = iota
	create       // its files were never made
	release      // it is being deleted, and the files stay
	remove       // it is being deleted, and the files go
	grow         // its claim asks for more room, or has gained or lost its size limit
	tell         // its claim does not say how much room there is
)

// next follows from a PersistentVolume whose home this is, and its claim; nil: there is none.
func next(pv *v1.PersistentVolume, claim *v1.PersistentVolumeClaim) step {
	switch {
	case pv.DeletionTimestamp != nil && !slices.Equal(pv.Finalizers, []string{volume.FilesFinalizer}):
		return nothing // others are not done with it, or we are
	case pv.DeletionTimestamp != nil && pv.Spec.PersistentVolumeReclaimPolicy == v1.PersistentVolumeReclaimDelete:
		return remove
	case pv.DeletionTimestamp != nil:
		return release
	case pv.Annotations[volume.AwaitsAnnotation] != "":
		return nothing // who fills it makes it
	case pv.Annotations[volume.MadeAnnotation] == "":
		return create
	case claim == nil || claim.Status.Phase != v1.ClaimBound || claim.Spec.VolumeName != pv.Name:
		return nothing
	}
	wanted, has, told := claim.Spec.Resources.Requests[v1.ResourceStorage], pv.Spec.Capacity[v1.ResourceStorage], claim.Status.Capacity[v1.ResourceStorage]
	switch {
	case wanted.Cmp(has) > 0, volume.Unlimited(claim) != volume.Unlimited(pv):
		return grow
	case told.Cmp(has) != 0:
		return tell
	}
	return nothing
}
