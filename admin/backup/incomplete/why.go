package incomplete

import (
	"errors"
	"fmt"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
)

// Why returns the reasons why a backup that has just been written does not count: it lacks files, images or keys of
// Secrets, or a volume was saved during an update or a restore. It returns nil for a good backup.
func Why(b *backup.Backup) error {
	var reasons []error
	for _, doubt := range b.Doubts() {
		reasons = append(reasons, errors.New(doubt+": back up again when that is over"))
	}
	return errors.Join(append(reasons, b.Lacking(), lackingKeys(b))...)
}

func lackingKeys(b *backup.Backup) (err error) {
	var keys []keyring.Key
	if len(b.Keys) > 0 {
		keys, err = keyring.Decode(b.Keys)
	}
	if lacking := keyring.Lacking(b.SecretsKeys, keys); err == nil && len(lacking) > 0 {
		return fmt.Errorf("the Secrets in the backup cannot be read: the peer that made it lacks their key %s. "+
			"`rookery status` says how it gets the key", strings.Join(lacking, ", "))
	}
	return err
}
