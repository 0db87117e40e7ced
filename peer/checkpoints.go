package peer

import (
	"encoding/json"
	"fmt"

	"github.com/rundigitalplatform/rookery/checkpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// updating tells whether a Checkpoint is being restored, or may still be without anybody asking.
func updating(store raftstore.Store) (bool, error) {
	list, err := store.List("/registry/customresources/"+checkpoint.Group+"/checkpoints/", "", 0, 0)
	if err != nil {
		return false, fmt.Errorf("list Checkpoints: %w", err)
	}
	for _, kv := range list.KVs {
		var cp checkpoint.Checkpoint
		if err := json.Unmarshal(kv.Value, &cp); err != nil {
			return false, fmt.Errorf("read %s: %w", kv.Key, err)
		}
		if cp.Holding() || cp.Undecided() && (cp.Spec.Armed || len(cp.Status.Outcome.Changed) > 0) {
			return true, nil
		}
	}
	return false, nil
}
