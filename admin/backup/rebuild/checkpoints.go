package rebuild

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
)

// The store's keys of Checkpoints and of VolumeSnapshots begin with these.
const (
	checkpoints     = "/registry/customresources/rookery.io/checkpoints/"
	volumeSnapshots = "/registry/customresources/snapshot.storage.k8s.io/volumesnapshots/"
)

// withoutCheckpoints is nil for a Checkpoint: its data is in no backup, and one that was being restored would hold its
// pods for good. The garbage collector then deletes its VolumeSnapshots, so these lose the finalizer of a restore.
// The VolumeSnapshots that Rookery has taken by itself have no data either, and are given to the garbage collector by an
// owner that is gone.
func withoutCheckpoints(kv *raftstore.KV) (*raftstore.KV, error) {
	if strings.HasPrefix(kv.Key, checkpoints) {
		return nil, nil
	}
	if !strings.HasPrefix(kv.Key, volumeSnapshots) {
		return kv, nil
	}
	var snapshot unstructured.Unstructured
	if err := snapshot.UnmarshalJSON(kv.Value); err != nil {
		return nil, fmt.Errorf("restore %s: %w", kv.Key, err)
	}
	if labels := snapshot.GetLabels(); labels[folder.SnapshotLabel]+labels[folder.RecentLabel]+labels[folder.ReplacedLabel] != "" {
		owners := snapshot.GetOwnerReferences()
		for i := range owners {
			owners[i].UID = "before-the-restore"
		}
		snapshot.SetOwnerReferences(owners)
	} else if !slices.Contains(snapshot.GetFinalizers(), volume.RestoringFinalizer) {
		return kv, nil
	}
	ofRestore := func(finalizer string) bool { return finalizer == volume.RestoringFinalizer }
	snapshot.SetFinalizers(slices.DeleteFunc(snapshot.GetFinalizers(), ofRestore))
	value, err := snapshot.MarshalJSON()
	return &raftstore.KV{Key: kv.Key, Value: value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision}, err
}
