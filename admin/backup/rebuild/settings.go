package rebuild

import (
	"bytes"
	"fmt"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Settings names the site's settings that [Restore] brings back with the same keys, and the secret ones among them
// whose values it does not. Both are sorted.
func Settings(b *backup.Backup, more []keyring.Key) (all, lacking []string, _ error) {
	keys, err := keysOf(b, more)
	if err != nil {
		return nil, nil, err
	}
	site, err := settingsIn(b, keys)
	return site.Values.Keys(), site.Lacking(), err
}

func settingsIn(b *backup.Backup, keys []keyring.Key) (site siteconfig.Sealed, _ error) {
	saved := siteconfig.Saved{}
	err := raftstore.WalkExport(bytes.NewReader(b.State), func(kv *raftstore.KV) error {
		if siteconfig.Owns(kv.Key) && keyring.Restored(kv, keys) != nil {
			saved[kv.Key] = &raftstore.KV{Key: kv.Key, Value: bytes.Clone(kv.Value)}
		}
		return nil
	})
	if err == nil {
		site, err = saved.Merged()
	}
	if err != nil {
		return site, fmt.Errorf("read the settings in the backup: %w", err)
	}
	return site, nil
}

// restoreSettings gives the first start of a peer the site's settings, and returns the keys that take the place of all
// that [siteconfig.Owns].
func restoreSettings(dir string, b *backup.Backup, keys []keyring.Key) ([]*raftstore.KV, error) {
	site, err := settingsIn(b, keys)
	if err == nil {
		err = siteconfig.Copy{}.With(site).Write(dir)
	}
	if err != nil {
		return nil, err
	}
	return site.SiteKeys()
}
