package peer

import (
	"encoding/json"
	"fmt"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// checkpointsIn lists the Checkpoints in this peer's copy of the store, which needs no quorum.
func checkpointsIn(store raftstore.Store) func() ([]*checkpoint.Checkpoint, error) {
	return func() ([]*checkpoint.Checkpoint, error) {
		list, err := store.List("/registry/customresources/"+checkpoint.Group+"/checkpoints/", "", 0, 0)
		if err != nil {
			return nil, fmt.Errorf("list Checkpoints: %w", err)
		}
		all := make([]*checkpoint.Checkpoint, len(list.KVs))
		for i, kv := range list.KVs {
			if err := json.Unmarshal(kv.Value, &all[i]); err != nil {
				return nil, fmt.Errorf("read %s: %w", kv.Key, err)
			}
		}
		return all, nil
	}
}
