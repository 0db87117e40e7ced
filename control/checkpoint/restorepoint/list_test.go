package restorepoint

import (
	"slices"
	"testing"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"

	"github.com/rundigitalplatform/rookery/volume"
)

func TestPlacesAreThePeersThatHaveASnapshot(t *testing.T) {
	var content snapshotv1.VolumeSnapshotContent
	content.Name, content.Spec.Driver = volume.ContentPrefix+"1", volume.Driver
	content.Annotations = map[string]string{
		volume.HomeAnnotation: "h1", volume.CopiesAnnotation: "h2,h3", volume.FromAnnotation: "a",
	}
	all := Saved{
		Snapshots: []snapshotv1.VolumeSnapshot{{}}, Contents: []snapshotv1.VolumeSnapshotContent{content},
		Lacking: map[string][]string{content.Name: {"h2"}},
	}.Points()
	if len(all) != 1 || !slices.Equal(all[0].Places, []string{"h1", "h3"}) {
		t.Errorf("%+v", all)
	}
}
