package controller

import (
	"context"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

// The kinds with which a claim's volume can begin.
const (
	snapshotKind = "VolumeSnapshot." + snapshotv1.GroupName
	claimKind    = "PersistentVolumeClaim."
)

// dataSource is with what a claim's volume is to begin, as KIND.GROUP; "": empty.
func dataSource(claim *corev1.PersistentVolumeClaim) (kind, name string) {
	group := func(g *string) string {
		if g == nil {
			return ""
		}
		return *g
	}
	if ref := claim.Spec.DataSourceRef; ref != nil { // the API writes the other field into this one
		return ref.Kind + "." + group(ref.APIGroup), ref.Name
	}
	if ref := claim.Spec.DataSource; ref != nil {
		return ref.Kind + "." + group(ref.APIGroup), ref.Name
	}
	return "", ""
}

// origin is with what a claim's volume begins, and on which peer it does, if possible on node; nil: it begins empty. What can
// still come is a refusal, too: it is looked for again.
func (p *provisioner) origin(ctx context.Context, claim *corev1.PersistentVolumeClaim, node string) (*volume.Origin, string, error) {
	switch kind, name := dataSource(claim); kind {
	case "":
		return nil, "", nil
	case claimKind:
		other, err := p.claims.PersistentVolumeClaims(claim.Namespace).Get(name)
		if apierrors.IsNotFound(err) {
			return nil, "", refuse("the claim's data source, PersistentVolumeClaim %s, does not exist: create it", name)
		}
		if err != nil {
			return nil, "", err
		}
		pv, err := snapshotted(other, p.volumes)
		if err != nil {
			return nil, "", err
		}
		return &volume.Origin{What: "PersistentVolumeClaim " + name, Volume: pv}, volume.Home(pv), nil
	case snapshotKind:
		return p.originSnapshot(ctx, claim.Namespace, name, node)
	default:
		return nil, "", refuse("a %s is not supported as a data source: use a VolumeSnapshot or a PersistentVolumeClaim", kind)
	}
}

func (p *provisioner) originSnapshot(ctx context.Context, namespace, name, node string) (*volume.Origin, string, error) {
	v, err := p.snapshots.SnapshotV1().VolumeSnapshots(namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, "", refuse("the claim's data source, VolumeSnapshot %s, does not exist: create it", name)
	case err != nil:
		return nil, "", err
	case v.Status == nil || v.Status.ReadyToUse == nil || !*v.Status.ReadyToUse || v.Status.BoundVolumeSnapshotContentName == nil:
		return nil, "", refuse("the claim's data source, VolumeSnapshot %s, is not ready", name)
	}
	content, err := p.snapshots.SnapshotV1().VolumeSnapshotContents().Get(ctx, *v.Status.BoundVolumeSnapshotContentName, metav1.GetOptions{})
	if err != nil {
		return nil, "", err
	}
	pv := volume.OfContent(content)
	if pv == nil {
		return nil, "", refuse("VolumeSnapshot %s belongs to another driver, %s: use a class of its provisioner",
			name, content.Spec.Driver)
	}
	id := pv.Annotations[volume.FromAnnotation]
	holder := p.holder(ctx, pv, id, node)
	if holder == "" {
		return nil, "", refuse("no reachable peer has VolumeSnapshot %s: bring %s back", name, volume.Home(pv))
	}
	return &volume.Origin{What: "VolumeSnapshot " + name, Volume: pv, Snapshot: id}, holder, nil
}
