package rebuild

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestCheckpointsStayBehind(t *testing.T) {
	if kv, err := withoutCheckpoints(&raftstore.KV{Key: checkpoints + "shop/v2"}); kv != nil || err != nil {
		t.Errorf("a Checkpoint becomes %v, %v", kv, err)
	}
	if kv, err := withoutCheckpoints(&raftstore.KV{Key: volumeSnapshots + "shop/data-before-up-x", Value: []byte(
		`{"kind": "VolumeSnapshot", "metadata": {"labels": {"rookery.io/folder-of": "1"}, "ownerReferences": [{"uid": "1"}]}}`,
	)}); err != nil || !strings.Contains(string(kv.Value), `"uid":"before-the-restore"`) {
		t.Errorf("a folder's snapshot becomes %v, %v", kv, err)
	}
	kv, err := withoutCheckpoints(&raftstore.KV{Key: volumeSnapshots + "shop/v2-data", ModRevision: 7, Value: []byte(
		`{"kind": "VolumeSnapshot", "metadata": {"finalizers": ["other", "rookery.io/restoring"]}}`)})
	if err != nil || kv.ModRevision != 7 || !strings.Contains(string(kv.Value), `"finalizers":["other"]`) {
		t.Errorf("its VolumeSnapshot becomes %+v, %v", kv, err)
	}
}
