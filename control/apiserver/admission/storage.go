package admission

import (
	"context"
	"fmt"

	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/kubernetes/pkg/apis/apps"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/storage"

	"github.com/rundigitalplatform/rookery/volume/nas"
)

// storageWarningsName tells who creates a StorageClass or a CSIDriver that its claims will get no volume, and who
// creates a claim that its size lacks the unit, or changes its pool too late. It refuses nothing.
const storageWarningsName = "StorageWarnings"

// leastSize is the size in bytes below which one without a unit is taken for a slip: a block of a file system.
const leastSize = 4096

type storageWarnings struct {
	*admission.Handler
	// These may be nil.
	classProblem      func(*storagev1.StorageClass) error
	attributesProblem func(*storagev1.VolumeAttributesClass) error
}

// Validate implements admission.ValidationInterface.
func (p storageWarnings) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if isController(a.GetUserInfo()) {
		return nil
	}
	if a.GetOperation() == admission.Update { // a class's parameters cannot be changed
		warnOfPool(ctx, a)
		return nil
	}
	switch o := a.GetObject().(type) {
	case *storage.StorageClass:
		p.warnOfClass(ctx, o)
	case *storage.VolumeAttributesClass:
		p.warnOfAttributes(ctx, o)
	case *storage.CSIDriver:
		warning.AddWarning(ctx, "", "Rookery runs no CSI drivers, so this one's volumes cannot be mounted: "+insteadOf(o.Name))
	case *core.PersistentVolumeClaim:
		warnOfSize(ctx, "spec", o)
	case *apps.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			warnOfSize(ctx, fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i), &o.Spec.VolumeClaimTemplates[i])
		}
	}
	return nil
}

// poolKey is the PoolAnnotation of package volume.
const poolKey = "rookery.io/volume-pool"

func warnOfPool(ctx context.Context, a admission.Attributes) {
	claim, is := a.GetObject().(*core.PersistentVolumeClaim)
	if old, was := a.GetOldObject().(*core.PersistentVolumeClaim); is && was && old.Spec.VolumeName != "" &&
		claim.Annotations[poolKey] != old.Annotations[poolKey] {
		warning.AddWarning(ctx, "", poolKey+" counts only when a claim gets its volume. To move that, "+
			"use a VolumeAttributesClass or `rookery volumes move --pool`")
	}
}

// insteadOf says what to use in place of a CSI driver.
func insteadOf(driver string) string {
	if own := nas.Instead(driver); own != "" {
		return "use a StorageClass with the provisioner " + own + ", which takes the same parameters"
	}
	return "use the StorageClass replicated, or local for data that stays on one machine; for a NAS, a StorageClass " +
		"with the provisioner " + nas.NFS + " or " + nas.SMB
}

func (p storageWarnings) warnOfClass(ctx context.Context, c *storage.StorageClass) {
	if p.classProblem == nil {
		return
	}
	if err := p.classProblem(&storagev1.StorageClass{
		ObjectMeta: c.ObjectMeta, Provisioner: c.Provisioner, Parameters: c.Parameters, MountOptions: c.MountOptions,
	}); err != nil {
		warning.AddWarning(ctx, "", fmt.Sprintf("%v. Its claims get no volume: delete it, and create it again", err))
	}
}

func (p storageWarnings) warnOfAttributes(ctx context.Context, c *storage.VolumeAttributesClass) {
	if p.attributesProblem == nil {
		return
	}
	if err := p.attributesProblem(&storagev1.VolumeAttributesClass{
		ObjectMeta: c.ObjectMeta, DriverName: c.DriverName, Parameters: c.Parameters,
	}); err != nil {
		warning.AddWarning(ctx, "", fmt.Sprintf("%v. No volume can have it: delete it, and create it again", err))
	}
}

func warnOfSize(ctx context.Context, path string, claim *core.PersistentVolumeClaim) {
	size := claim.Spec.Resources.Requests[core.ResourceStorage]
	// Kubernetes itself warns of fractions, such as 100m.
	if bytes, whole := size.AsInt64(); whole && bytes > 0 && bytes < leastSize {
		warning.AddWarning(ctx, "", fmt.Sprintf("%s.resources.requests[storage] is %d bytes: write a unit, as in 10Gi", path, bytes))
	}
}
