package admission

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apiserver/pkg/admission"
	pvcutil "k8s.io/kubernetes/pkg/api/persistentvolumeclaim"
	"k8s.io/kubernetes/pkg/apis/core"
)

// dataSourceName refuses a new claim whose data source Kubernetes would silently drop. The claim would get an empty
// volume. It is a mutating plugin only because validating plugins run after the drop.
const dataSourceName = "DataSource"

type dataSource struct{ *admission.Handler }

// Admit implements admission.MutationInterface.
func (dataSource) Admit(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	claim, is := a.GetObject().(*core.PersistentVolumeClaim)
	if !is || a.GetOperation() != admission.Create {
		return nil
	}
	if err := checkDataSource(claim.Spec); err != nil {
		return admission.NewForbidden(a, err)
	}
	return nil
}

func checkDataSource(spec core.PersistentVolumeClaimSpec) error {
	stored := spec
	pvcutil.DropDisabledFields(&stored, nil)
	pvcutil.EnforceDataSourceBackwardsCompatibility(&stored, nil)
	switch {
	case spec.DataSourceRef != nil && stored.DataSourceRef == nil:
		return errors.New("spec.dataSourceRef.namespace is not supported: remove it to use a source in the claim's own " +
			"namespace. To copy data from another namespace, use `rookery volumes export` and `rookery volumes import`")
	case spec.DataSource != nil && stored.DataSource == nil:
		return fmt.Errorf("spec.dataSource has an unsupported kind %q or apiGroup: write kind PersistentVolumeClaim "+
			"without an apiGroup, or kind VolumeSnapshot with apiGroup snapshot.storage.k8s.io", spec.DataSource.Kind)
	}
	return nil
}
