package rebuild

import (
	"bytes"
	"fmt"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Users names the local users that [Restore] brings back, sorted. Nothing tells which were removed after the backup.
func Users(b *backup.Backup) (names []string, _ error) {
	err := raftstore.WalkExport(bytes.NewReader(b.State), func(kv *raftstore.KV) error {
		if name, is := accounts.NameOf(kv.Key); is {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the users in the backup: %w", err)
	}
	return names, nil
}
